package history

import (
	"time"

	"concordat/governance/tables"
)

func (x *entryCheck) describeDisclosure(r *rowChange) {
	var d tables.Disclosure
	if r.after == nil {
		x.addEffect("the grant %s ends", truncateKey(r.key))
	} else if x.decodeRow(tables.DisclosuresTable, r.key, r.after, &d) {
		format := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
		x.addEffect("the grant %s lets reader %s fetch, until %s, the rows from %s to %s of %q",
			truncateKey(r.key), shortID(d.ReaderID()), format(d.Expires), format(d.From),
			format(d.To), d.Tables)
	}
}
