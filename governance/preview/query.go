package preview

import (
	"bytes"

	"concordat/governance/tables"
)

// checkQueryForm warns if a newer constitution deploys again what an older one has deployed.
func (r *dryRun) checkQueryForm() {
	flags, key := r.Tx.Map(tables.InterpreterFlush), []byte("raw_query")
	if _, wasRaw := flags.Before(key); wasRaw || !flags.Has(key) {
		return
	}
	for _, route := range r.before.endpoints {
		row, stays := r.Tx.Map(tables.EndpointsTable).Get([]byte(route))
		if stays && !bytes.Contains(row, []byte(`"decode_query":`)) {
			r.warn(QueryChanges,
				`The app gets request.query decoded today, and would get it as it was sent. If the app does not decode the query itself, give its endpoints "decode_query": true.`)
			return
		}
	}
}
