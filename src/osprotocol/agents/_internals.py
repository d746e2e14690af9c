"""Where an adapter relies on what its framework does not promise, it checks that first."""

from importlib.metadata import version

from osprotocol.errors import WorkflowDefinitionError
from osprotocol.workflow import OwnCode, running


def require_internal(is_there: object, package: str, what: str) -> None:
    """Raise unless a package has something: `ImportError`, or in a run a `WorkflowDefinitionError` that fails it."""
    if is_there:
        return
    release, here = f"{package} {version(package)}", running.get()
    problem = f"lacks {what}, which osprotocol needs; upgrade osprotocol, or install an earlier {package}"
    if here is None:
        raise ImportError(f"{release} {problem}")
    error = WorkflowDefinitionError(release, problem)
    raise here.misused(error) if isinstance(here, OwnCode) else error  # frameworks make texts of errors
