// An app with the library, whose table has each kind of index, and an erasable column.
import { callers, createApp, t } from "./concordat/index.js";

const app = createApp();
const users = callers({ users: true });
const id = t.text(8), title = t.text(16), price = t.int(1, 1000), address = t.text(16);
const offers = app.table("offers", { id, title, price, address: t.erasable(address) }, {
  key: ["id"], subject: "id", unique: { byTitle: ["title"] }, indexes: { byPrice: ["price"] },
});

app.put("/offers/{id}", users, { params: { id }, body: t.object({ title, price, address }) },
  ({ params, body }) => offers.put({ ...params, ...body }));

app.get("/offers", users, () => ({
  byKey: offers.get({ id: "1" })?.address,
  byTitle: offers.byTitle.get({ title: "lamp" })?.price,
  byPrice: offers.byPrice.list({}).map((offer) => offer.title),
}));

export const { handle, manifest } = app;
