// @ts-check
// The explorer beside `concordat explore`, which verified the ledger.

import { begin, html } from "./shared/ui.js";
import { Explorer } from "./explorer.js";

begin(html`<${Explorer} />`);
