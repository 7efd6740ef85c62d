// The stock of a shop. Positions in this file are asserted by tests: line 13 throws.
export interface Item {
  readonly name: string;
  count: number;
}

export class Stock {
  private readonly items = new Map<string, Item>();

  take(name: string, count: number): Item {
    const item = this.items.get(name) ?? { name, count: 0 };
    if (item.count < count) {
      throw new RangeError(`only ${item.count} of ${name}`);
    }
    item.count -= count;
    return item;
  }
}
