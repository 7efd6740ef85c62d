import { Stock } from "./stock.js";
export function order(request) {
    const { item, count } = request.body.json();
    console.log("ordering", count, "of", item);
    return { body: new Stock().take(item, count) };
}
//# sourceMappingURL=shop.js.map