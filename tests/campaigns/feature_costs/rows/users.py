"""Logins, and the checking and changing of permissions."""

from feature_costs import messages as pb
from feature_costs.client import Client
from feature_costs.row import empty, row
from feature_costs.servers import Site
from protobuf import Message

User = pb.message("name password")
Role = pb.message("name permission")
Membership = pb.message("user role")
Permission = pb.message("kind key range_end")
READ_AND_WRITE = 2
PASSWORD = "secret"


def permit(role: str, **keys: bytes) -> Message:
    return Role(name=role, permission=Permission(kind=READ_AND_WRITE, **keys))


def with_roles(site: Site, roles: int) -> None:
    """Turns logins on. The user `app` has all roles, each of which may use one prefix."""
    empty(site, roles)
    names, call_all = [f"role-{number}" for number in range(roles)], site.client.call_all
    call_all("Auth/UserAdd", [User(name=it, password=PASSWORD) for it in ("root", "app")])
    call_all("Auth/RoleAdd", [Role(name=it) for it in ["root", *names]])
    call_all("Auth/RoleGrantPermission", [permit(it, **pb.prefix(f"/{it}/".encode())) for it in names])
    memberships = [Membership(user="app", role=it) for it in names]
    call_all("Auth/UserGrantRole", [Membership(user="root", role="root"), *memberships])
    site.client.call("Auth/AuthEnable", {})


def with_one_role(site: Site, _size: int) -> None:
    with_roles(site, 1)


def log_in(site: Site, user: str) -> Client:
    response = site.client.call("Auth/Authenticate", User(name=user, password=PASSWORD))
    return site.connect(token=response[pb.LOGIN_TOKEN][0].decode())


@row(2, "logins", with_one_role)
def auth_login(site: Site, count: int) -> None:
    with site.measured():
        site.client.call_all("Auth/Authenticate", [User(name="app", password=PASSWORD)] * count, depth=2)


@row(30, "roles", with_roles, shared=True)
def auth_requests(site: Site, roles: int) -> None:
    """1,000 puts and 1,000 gets with the token of a user who has all roles."""
    client, keys = log_in(site, "app"), [f"/role-{number % roles}/key" for number in range(1000)]
    with site.measured():
        client.call_all("KV/Put", [pb.Put(key=it, value=pb.value()) for it in keys])
        client.call_all("KV/Range", [pb.Range(key=it) for it in keys])


@row(30, "roles", with_roles, shared=True)
def auth_changes(site: Site, _roles: int) -> None:
    """Root grants 100 further permissions."""
    root, grants = log_in(site, "root"), [permit("role-0", key=pb.key(it)) for it in range(100)]
    with site.measured():
        root.call_all("Auth/RoleGrantPermission", grants, depth=1)
