"""All rows, in the order in which they run. Rows that share servers rely on that order."""

from types import ModuleType

from feature_costs.row import Row
from feature_costs.rows import (
    accumulation,
    connections,
    copies,
    http_apis,
    large_store,
    leases,
    maintenance,
    members,
    options,
    ranges,
    redis,
    users,
    values,
    watches,
)


def rows_of(*modules: ModuleType) -> list[Row]:
    return [it for module in modules for it in vars(module).values() if isinstance(it, Row)]


# The features of etcd. One goal counts how many of these rows are well ahead.
FEATURES = rows_of(values, ranges, http_apis, watches, copies, maintenance, leases, users, connections)
# The same features with other options, and on three members.
VARIANTS = rows_of(options, members)
REDIS = rows_of(redis)
# These rows have no least ratio of CPU time.
STRESS = accumulation.ROWS + rows_of(large_store)
ALL = FEATURES + VARIANTS + STRESS + REDIS
