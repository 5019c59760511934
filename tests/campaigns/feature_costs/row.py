"""A row is a set-up and a piece of work. This file has the set-ups that several subjects use."""

from collections.abc import Callable
from dataclasses import dataclass

from feature_costs import messages as pb
from feature_costs.servers import Site

# It gets the site and the row's size.
Step = Callable[[Site, int], None]
# The usual number of keys in a filled store.
KEYS = 5000


@dataclass(frozen=True)
class Row:
    name: str
    usual_size: int
    unit: str
    setup: Step
    # Whether it leaves the servers fit for other rows with the same set-up and size.
    shares_servers: bool
    work: Step

    @property
    def sizes(self) -> tuple[int, int]:
        return self.usual_size, 10 * self.usual_size


def empty(site: Site, _size: int) -> None:
    site.serve(site.members())


def filled(site: Site, keys: int) -> None:
    """Every key has two versions."""
    empty(site, keys)
    site.client.put_all(pb.puts(keys))
    site.old_revision = site.client.revision()
    site.client.put_all(pb.puts(keys))


def three_members(site: Site, _size: int) -> None:
    site.serve(site.members(size=3))


def row(usual_size: int, unit: str, setup: Step = empty, shared: bool = False) -> Callable[[Step], Row]:
    """Turns a function into a row of the same name. It must enter `Site.measured` once."""
    return lambda work: Row(work.__name__.replace("_", "-"), usual_size, unit, setup, shared, work)
