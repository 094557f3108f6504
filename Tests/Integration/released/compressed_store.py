"""Records the saved store of a single node whose values are compressed, with the dictionaries of its tenants."""

from __future__ import annotations

from harness import nodes, value_corpus
from released import saved_store

NAME = "compressed-store"
ITEMS, DICTIONARIES = "henge_compressed_items", "henge_compression_dictionaries"
# Enough values to fill the dictionary of each shard, and then to refer to it.
RECORD_COUNT, RECORD_BYTES = 400, 1_000


def record(program: str, release: str) -> None:
    arguments = ("--save-on-stop", "--compression", "lz4")
    with nodes.Cluster(program, 1, memory=saved_store.MEMORY, arguments=arguments) as cluster:
        node, corpus = cluster.node("n1"), value_corpus.serialized()
        # Otherwise only a full store compresses, and that would be too large for the repository.
        node.environment |= {"_HENGE_COMPRESS_ALL": "1"}
        items = saved_store.fill(cluster)
        with saved_store.Client(node.client, "shop") as client:
            for number in range(RECORD_COUNT):
                key, value = f"record:{number}", corpus.value(number, RECORD_BYTES)
                client.do(f"ms {key} {len(value)}", value)
                items.append(saved_store.Item("shop", key, *client.read(key), expiry=0))
        saved_store.stop_and_pack(release, NAME, cluster, items)


def restore(release: str, cluster: nodes.Cluster) -> saved_store.Recording:
    """As `saved_store.restore`. The store has room, so every compressed item is one of the recording."""
    return saved_store.restore(release, cluster, NAME)
