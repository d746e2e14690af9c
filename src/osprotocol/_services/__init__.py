"""The data and background jobs that only a server needs: accounts, webhooks, notifications and incidents.

They use the same database as the runs, through `Database`, and know nothing of HTTP. `services.py` lists the classes
that routes and terminal commands call, and `background.py` has the loop that the background jobs share.
"""
