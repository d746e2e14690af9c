"""The result type of a workflow, for the public classes whose variance users rely on.

Type parameters cannot declare a variance, and what pyright infers for these classes depends on the order of its files.
"""

from typing import Any, TypeVar

R_co = TypeVar("R_co", covariant=True)
R_contra = TypeVar("R_contra", contravariant=True, default=Any)
