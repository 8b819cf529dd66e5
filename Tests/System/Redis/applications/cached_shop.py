"""A Django application with django-cacheops. All of its numbered queries return the one product.

create             creates the product in shop.sqlite
query COUNT STEP   runs every STEP-th query below COUNT, and appends each result to RUNS_FILE
rename NAME        saves the product, which invalidates all queries"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import django
from django.conf import settings
from django.db import connection, models

settings.configure(
    INSTALLED_APPS=["cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "shop.sqlite"}},
    # docs/redis.md asks for a timeout above the duration of a large request.
    CACHEOPS_REDIS=os.environ["REDIS_URL"] + "?socket_timeout=120",
    CACHEOPS={"shop.*": {"ops": "fetch", "timeout": 3600}},
)
django.setup()


class Product(models.Model):
    name = models.TextField()
    category = models.IntegerField()
    price = models.IntegerField()

    class Meta:
        app_label = "shop"


def query(number):
    (name,) = Product.objects.filter(category=1, price__lte=number).values_list("name", flat=True)
    with open(os.environ["RUNS_FILE"], "a") as file:
        file.write(f"{name}\n")


match sys.argv[1:]:
    case ["create"]:
        with connection.schema_editor() as editor:
            editor.create_model(Product)
        Product.objects.create(name="old", category=1, price=0)
    case ["query", count, step]:
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(query, range(0, int(count), int(step))))
    case ["rename", name]:
        Product(pk=1, name=name, category=1, price=0).save()
    case _:
        sys.exit(__doc__)
