// What browsers have and Debian 12's TypeScript 4.8 does not know.

interface MapConstructor {
  groupBy<Key, Item>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]>;
}
