export class Stock {
    constructor() {
        this.items = new Map();
    }
    take(name, count) {
        const item = this.items.get(name) ?? { name, count: 0 };
        if (item.count < count) {
            throw new RangeError(`only ${item.count} of ${name}`);
        }
        item.count -= count;
        return item;
    }
}
//# sourceMappingURL=stock.js.map