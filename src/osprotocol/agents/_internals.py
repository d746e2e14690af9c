"""Checks that an agent framework still has the private details on which its adapter relies.

A new release of a framework may remove such a detail. The check turns that into an error that says what to do.
"""

from importlib.metadata import version

from osprotocol.errors import WorkflowDefinitionError
from osprotocol.workflow import OwnCode, running


def require_internal(is_present: object, package: str, feature: str) -> None:
    """Raise an error unless `is_present` is true.

    Args:
        is_present: the result of the caller's check for the detail.
        package: the name of the framework's distribution, such as ``langgraph``.
        feature: a description of the detail, for the message.

    Raises:
        ImportError: the detail is missing, and no run is executing.
        WorkflowDefinitionError: the detail is missing, and this is a workflow's code or a step.
    """
    if is_present:
        return
    release, current_code = f"{package} {version(package)}", running.get()
    problem = f"lacks {feature}, which osprotocol needs; upgrade osprotocol, or install an earlier {package}"
    if current_code is None:
        raise ImportError(f"{release} {problem}")
    error = WorkflowDefinitionError(release, problem)
    # A framework may catch the error and show it to the model. `misused` records it, so that the run fails anyway.
    raise current_code.misused(error) if isinstance(current_code, OwnCode) else error
