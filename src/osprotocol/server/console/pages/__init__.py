"""The console's pages. A page's module has the route that shows it and the routes that its forms post to.

In a route, the parameter ``principal`` is the caller. Its annotation makes FastAPI check a permission first, so the
parameter is needed even where the body does not use it. A form that succeeds usually redirects with `redirect`, and
``?done=`` selects a notice from `NOTICES` in `rendering.py`.
"""
