// For stored data: the samples before Concordat 0.7.0 kept their rows in tables that this app does
// not read. To overlook such a row would finance its invoice twice. A new app needs none of this.
import { refusal } from "./concordat/index.js";

// Their table "spellings" only points into "pledges", and keeps rows after the last pledge is gone.
const EARLIER_TABLES = ["pledges", "unreported", "statements"];

/** Throws the same for each invoice and each bank, so that it tells nothing of the rows. */
export function refuseEarlierRows() {
  if (EARLIER_TABLES.some((table) => concordat.kv.range(table, { limit: 1 }).length > 0)) {
    throw refusal(500, "EarlierRows", "This app cannot read what an earlier version has stored: " +
      "members must deploy the invoice sample of Concordat 0.7.0, which reads it.");
  }
}
