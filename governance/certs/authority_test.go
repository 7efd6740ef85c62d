package certs

import (
	"crypto/elliptic"
	"crypto/rand"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

func TestAuthorityExpiry(t *testing.T) {
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	defer tx.Release()
	made := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	cert := fixture.Must(keys.AuthorityCert(rand.Reader, key, keys.ValidForDays(made, 365)))(t)
	fixture.Check(t, tables.Authority.Put(tx, tables.AuthorityCerts{Cert: string(cert)}))
	list := ListWatched(tx, "", false)
	fixture.Equal(t, len(Warnings(list, made.AddDate(0, 0, 334))), 0, "31 days before its end")
	late := Warnings(list, made.AddDate(0, 0, 340))
	fixture.Equal(t, len(late), 1, "25 days before its end")
	fixture.Contains(t, late[0].Message, "of the authority expires", "set_certificate_authority")
}
