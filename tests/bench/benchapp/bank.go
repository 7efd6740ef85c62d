package benchapp

import (
	"encoding/binary"

	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// Tables of Small Bank (Alomari et al., The Cost of Serializability on Platforms That Use Snapshot
// Isolation, ICDE 2008): the balances of each customer's two accounts.
const (
	savings  = "bank.savings"
	checking = "bank.checking"
)

// openingBalance is the balance of an unused account, so that accounts need not be created first.
const openingBalance = 1_000_000

// runSmallBank runs the benchmark's transaction that the body names, between two customers. Every
// transaction reads the rows that it changes.
func runSmallBank(c *frontend.Context) error {
	from, to := []byte(c.Param("from")), []byte(c.Param("to"))
	save, check := c.Tx().Map(savings), c.Tx().Map(checking)
	balance := func(t *kv.Map, of []byte) int64 {
		if v, ok := t.Get(of); ok {
			return int64(binary.BigEndian.Uint64(v))
		}
		return openingBalance
	}
	set := func(t *kv.Map, of []byte, to int64) {
		t.Put(of, binary.BigEndian.AppendUint64(nil, uint64(to)))
	}
	switch string(c.Req.Body) {
	case "balance":
		_ = balance(save, from) + balance(check, from)
	case "deposit":
		set(check, from, balance(check, from)+1)
	case "save":
		set(save, from, balance(save, from)+1)
	case "cheque":
		fee := int64(0)
		if balance(save, from)+balance(check, from) < 1 {
			fee = 1
		}
		set(check, from, balance(check, from)-1-fee)
	case "amalgamate":
		all := balance(save, from) + balance(check, from)
		set(save, from, 0)
		set(check, from, 0)
		set(check, to, balance(check, to)+all)
	case "pay":
		set(check, from, balance(check, from)-1)
		set(check, to, balance(check, to)+1)
	default:
		return frontend.Errorf(400, frontend.CodeInvalidInput, "no such transaction")
	}
	return c.Raw(200, "application/json", []byte("true"))
}
