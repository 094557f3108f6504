"""Values for benchmarks whose result depends on how well they compress."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import html
import itertools
import json
import pickle
import random
import uuid
from collections.abc import Sequence
from pydoc_data.topics import topics
from typing import Any

VALUE_BYTES_MAX = 500_000
# Far more than a compression dictionary holds.
RECORDS_PER_SERIALIZER = 4_000


@dataclasses.dataclass(frozen=True)
class Corpus:
    """A value is a run of `data` from one of `starts`, so that it can have any size."""

    data: bytes
    starts: Sequence[int]

    def value(self, number: int, size: int) -> bytes:
        start = self.starts[number * 2_654_435_761 % len(self.starts)]
        return self.data[start : start + size]


def incompressible() -> Corpus:
    return Corpus(random.Random(1).randbytes(16 * VALUE_BYTES_MAX), range(15 * VALUE_BYTES_MAX))


def serialized() -> Corpus:
    """Products as pickles, JSON and HTML fragments. Their prose is from Python's language reference."""
    chance, words = random.Random(1), " ".join(topics.values()).split()
    records = [
        serialize(_product(chance, words))
        for serialize in (pickle.dumps, _json, _fragment)
        for _ in range(RECORDS_PER_SERIALIZER)
    ]
    data = b"".join(records)
    return Corpus(data + data[:VALUE_BYTES_MAX], [0, *itertools.accumulate(map(len, records[:-1]))])


def _product(chance: random.Random, words: list[str]) -> dict[str, Any]:
    def prose(least: int, most: int) -> str:
        start = chance.randrange(len(words) - most)
        return " ".join(words[start : start + chance.randint(least, most)])

    number, name = chance.randrange(10**7), prose(2, 5)
    return {
        "id": number,
        "sku": str(uuid.UUID(int=chance.getrandbits(128))),
        "name": name.title(),
        "url": f"https://shop.example/products/{number}-{'-'.join(name.lower().split())}",
        "description": prose(10, 50),
        "price": decimal.Decimal(chance.randrange(100_000)) / 100,
        "currency": chance.choice(("EUR", "USD", "GBP")),
        "availability": chance.choice(("in_stock", "back_order", "discontinued")),
        "category_id": chance.randrange(400),
        "average_rating": round(chance.uniform(1, 5), 1),
        "review_count": int(chance.paretovariate(0.8)),
        "tags": chance.sample(words, chance.randrange(5)),
        "updated_at": datetime.datetime.fromtimestamp(chance.randrange(1_600_000_000, 1_700_000_000), datetime.UTC),
    }


def _json(product: dict[str, Any]) -> bytes:
    return json.dumps(product, default=str).encode()


def _fragment(product: dict[str, Any]) -> bytes:
    template = """<article class="product-card {availability}" id="product_{id}" data-sku="{sku}">
  <h2 class="product-card__title"><a href="{url}">{name}</a></h2>
  <p class="product-card__description">{description}</p>
  <span class="price" data-currency="{currency}">{price}</span>
  <span class="rating">{average_rating} of 5 ({review_count} reviews)</span>
  <time datetime="{updated_at}"></time>
</article>
"""
    return template.format_map({name: html.escape(str(value)) for name, value in product.items()}).encode()
