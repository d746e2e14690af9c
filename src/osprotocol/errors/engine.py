"""Errors of the engine, its database, the machine and the server.

`errors/root.py` explains the class attributes, such as `code` and the message template `_text`, and how to add an
error. The first line of each class's docstring is the title of its HTTP error response.
"""

from osprotocol.errors.root import OSProtocolError


class EngineError(OSProtocolError):
    """The engine, its database or the server failed.

    Attributes:
        where: what the error is about, usually the path or address of the database or server.
        detail: what went wrong.
    """

    code = "engine"
    http_status = 503
    _text = "{where}: {detail}"

    def __init__(self, where: str = "", detail: str = "") -> None:
        super().__init__(where, detail)
        self.where, self.detail = where, detail


class EngineClosedError(EngineError):
    """The client was closed."""

    code = "engine-closed"
    _text = "this client is closed; call connect() to open a new one"


class WorkerNotFoundError(EngineError):
    """No running worker has that id.

    Attributes:
        where: the id of the worker.
    """

    code = "worker-not-found"
    http_status = 404
    _text = "no worker {where!r} is running; 'osp workers' lists the running workers"


class ScheduleNotFoundError(EngineError):
    """No schedule has that name.

    Attributes:
        where: the name of the schedule.
    """

    code = "schedule-not-found"
    http_status = 404
    _text = "schedule {where!r} does not exist; 'osp schedule list' lists all schedules"


class ForkedProcessError(EngineError):
    """A forked process used the client of its parent process."""

    code = "forked-process"
    _text = "this process was forked from the one that connected; call connect() again in the child process"


class UnreachableError(EngineError):
    """The server does not answer. It may or may not have carried out the last request."""

    code = "unreachable"
    retryable = True
    _text = "cannot reach {where} ({detail}); is 'osp serve' running there?"


class UnsupportedPlatformError(EngineError):
    """A feature does not work on this operating system.

    Attributes:
        where: the operating system, as in `sys.platform`.
        detail: the feature. Empty means the embedded engine as a whole.
    """

    code = "unsupported-platform"

    def __str__(self) -> str:
        system, alternative = ("Windows", "in WSL") if self.where == "win32" else (self.where, "on Linux")
        return (
            f"{self.detail or 'the embedded engine'} is not supported on {system}; run it {alternative}, and reach "
            "its 'osp serve' from here with the HTTP client: connect('http://HOST:PORT')"
        )


class UnsupportedFilesystemError(EngineError):
    """The database is on a file system where SQLite's locks are not reliable.

    Attributes:
        where: the path of the database.
        detail: the type of the file system.
    """

    code = "unsupported-filesystem"
    _text = "{where}: file locks are not reliable on {detail}; move the database to a local disk"


class UntrustedDatabaseError(EngineError):
    """Other users can write to the database found in a parent folder, so their runs could execute as you."""

    code = "untrusted-database"

    def __str__(self) -> str:
        argument = f'"{self.where}"' if " " in self.where else self.where  # Double quotes work in every shell.
        return (
            f"{self.where}: {self.detail}, so other people could start runs that execute as you; to use it anyway, "
            f"name it with --db {argument}, OSP_URL or connect({self.where!r})"
        )


class StoreError(EngineError):
    """The database reported an error."""

    code = "store"
    retryable = True


class StorageFullError(StoreError):
    """The disk is full. No committed data is lost, and runs continue when there is space again."""

    code = "storage-full"
    _text = "{where}: the disk is full; free some space, and the runs continue"


class ReadOnlyError(StoreError):
    """The database or its folder is not writable."""

    code = "read-only"
    retryable = False
    _text = "{where}: cannot write ({detail}); check the owner and permissions of the file and its folder"


class CorruptDatabaseError(StoreError):
    """The database is damaged, or the file is not an osprotocol database."""

    code = "corrupt-database"
    retryable = False
    _text = "{where}: not a usable osprotocol database ({detail}); restore a backup made with 'osp backup'"


class SchemaTooNewError(EngineError):
    """A newer version of osprotocol wrote the database.

    Attributes:
        found: the schema version of the database.
        known: the highest schema version that the installed osprotocol supports.
    """

    code = "schema-too-new"

    def __init__(self, where: str, found: int, known: int) -> None:
        EngineError.__init__(self, where, f"{found} > {known}")
        # `args` must match this constructor, because pickling and the HTTP client rebuild the error from it.
        self.args = (where, found, known)
        self.found, self.known = found, known

    def __str__(self) -> str:
        supported = f"this osprotocol supports versions up to {self.known}"
        return f"{self.where}: the database has schema version {self.found}, but {supported}; upgrade osprotocol"
