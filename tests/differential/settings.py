"""The ways to run swath. None of them may change a result."""

import dataclasses


@dataclasses.dataclass(frozen=True)
class Setting:
    """`weight` says how often it is chosen.

    To find the caches warm, a query runs `repeats` times in one process, and in each of `passes` processes.
    """

    name: str
    weight: int
    flags: str
    statements: tuple[str, ...] = ()
    format: str = "parquet"
    passes: int = 1
    repeats: int = 1
    is_in_memory: bool = False
    is_in_store: bool = False
    is_on_cluster: bool = False
    # Whether a LIMIT without ORDER BY takes the first rows of the first files.
    has_file_order: bool = True

    def allows(self, needs_file_order: bool) -> bool:
        return self.has_file_order or not needs_file_order

    def __str__(self) -> str:
        return f"{self.name} ({'; '.join([self.flags, *self.statements])})"


# Small tables then take the paths of large ones: the same rules, several tasks, divided files and many batches.
LOW_THRESHOLDS = (
    "SET swath.threshold_divisor = 200",
    "SET datafusion.optimizer.hash_join_single_partition_threshold = 10000",
    "SET datafusion.optimizer.hash_join_single_partition_threshold_rows = 500",
    "SET swath.single_task_bytes = 0",
    "SET swath.small_plan_bytes = 0",
    "SET datafusion.optimizer.repartition_file_min_size = 0",
    "SET datafusion.execution.batch_size = 200",
)
# The limit for broadcasts is 128 MiB divided by this divisor, or about 50 rows of a few columns. The tiny and the
# small tables each have some on either side of it. DataFusion's thresholds also choose broadcasts.
CLUSTER_LOW_THRESHOLDS = (
    "SET swath.threshold_divisor = 131072",
    "SET datafusion.optimizer.hash_join_single_partition_threshold = 1024",
    "SET datafusion.optimizer.hash_join_single_partition_threshold_rows = 32",
    "SET swath.single_task_bytes = 0",
)
CLUSTER = [
    Setting("cluster", 1, "--threads 2 --no-cache", is_on_cluster=True, has_file_order=False),
    # A large table would have hundreds of tasks, so this is never chosen at random.
    Setting("cluster-low-thresholds", 0, "--threads 2 --no-cache", CLUSTER_LOW_THRESHOLDS, is_on_cluster=True, has_file_order=False),
]
# Every query runs under one of these, which use our own operators on local Parquet files,
LOCAL = [
    Setting("threads-1", 2, "--threads 1 --no-cache"),
    Setting("threads-3", 3, "--threads 3 --no-cache"),
    Setting("threads-8", 1, "--threads 8 --no-cache"),
    Setting("threads-64", 1, "--threads 64 --no-cache"),
    Setting("small-batches", 2, "--threads 2 --no-cache", ("SET datafusion.execution.batch_size = 1000",)),
    Setting("low-thresholds", 3, "--threads 3 --no-cache", LOW_THRESHOLDS),
]
# and under one of these, which add to that plan.
SPECIAL = [
    Setting("spill", 4, "--threads 3 --no-cache", ("SET swath.frugal = on",)),
    Setting("memory", 3, "--threads 2 --no-cache --memory 100MB"),
    Setting("csv", 2, "--threads 3", format="csv"),
    Setting("csv-low-thresholds", 1, "--threads 3", LOW_THRESHOLDS, format="csv"),
    Setting("csv-cached", 1, "--threads 2", format="csv", repeats=3),
    Setting("memory-tables", 1, "--threads 3 --no-cache", LOW_THRESHOLDS, is_in_memory=True),
    Setting("small-plans", 2, "--threads 3 --no-cache", is_in_memory=True),
    Setting("delta", 3, "--threads 2", format="delta", has_file_order=False),
    Setting("reuse", 2, "--threads 2 --reuse", passes=2),
    Setting("store", 2, "--threads 2", is_in_store=True),
    *CLUSTER,
]
BY_NAME = {setting.name: setting for setting in LOCAL + SPECIAL}
