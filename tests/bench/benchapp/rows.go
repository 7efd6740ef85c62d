package benchapp

import (
	"bytes"
	"encoding/json"

	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// rowsMap is the table that is read in pages. ../js/tables.js has the same reads.
const rowsMap = "bench.rows"

// PageRows is the number of rows in a page.
const PageRows = 20

// rowValue is the value of each row.
var rowValue = bytes.Repeat([]byte("v"), 256)

// rowsResponse has values, and the key of the last.
type rowsResponse struct {
	Rows []string `json:"rows"`
	Last string   `json:"last"`
}

func (r rowsResponse) send(c *frontend.Context) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return c.Raw(200, "application/json", text)
}

// writeRows writes the keys that the body lists.
func writeRows(c *frontend.Context) error {
	rows := c.Tx().Map(rowsMap)
	for key := range bytes.FieldsSeq(c.Req.Body) {
		rows.Put(key, rowValue)
	}
	return c.Raw(200, "application/json", []byte("true"))
}

func readRow(c *frontend.Context) error {
	value, ok := c.Tx().Map(rowsMap).Get([]byte(c.Param("key")))
	if !ok {
		return frontend.Errorf(404, frontend.CodeResourceNotFound, "no such row")
	}
	return rowsResponse{[]string{string(value)}, c.Param("key")}.send(c)
}

func readPage(c *frontend.Context) error {
	page := rowsResponse{Rows: make([]string, 0, PageRows)}
	next := kv.Range{After: []byte(c.Param("key")), Limit: PageRows}
	c.Tx().Map(rowsMap).Range(next, func(key, value []byte) bool {
		page.Rows, page.Last = append(page.Rows, string(value)), string(key)
		return true
	})
	return page.send(c)
}
