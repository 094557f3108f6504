"""sessions.py ADDRESS [ID...]: without ids, logs ten users of Django in. Prints the ids of those who are."""

import sys

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore

address, *ids = sys.argv[1:]
cache = {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache", "LOCATION": address, "KEY_PREFIX": "shop"}
settings.configure(SECRET_KEY="test", CACHES={"default": cache})

for _ in range(0 if ids else 10):
    session = SessionStore()
    session["user"] = "guest"
    session.save()
    session.cycle_key()
    session["user"] = "ada"
    session.save()
    ids.append(session.session_key)
print(*(each for each in ids if SessionStore(each).get("user") == "ada"))
