package gov_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
)

// manyUsers is a realistic number for a large service.
const manyUsers = 100_000

// register writes users into the tables, as accepted proposals do.
func (s *service) register(t *testing.T, count int) (ids []string) {
	t.Helper()
	cert := []byte("a certificate")
	for start := 0; start < count; start += 10_000 {
		tx := s.store.Begin()
		for i := start; i < min(start+10_000, count); i++ {
			id := idOf(i)
			tables.UserCerts.Put(tx, id, cert)
			ids = append(ids, id)
		}
		s.append(tx.WriteSet())
		tx.Release()
	}
	slices.Sort(ids)
	return ids
}

func idOf(i int) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i))) }

type paged struct {
	Value    []map[string]any
	NextLink string
}

func (s *service) page(t *testing.T, target string) (p paged) {
	t.Helper()
	s.decode(s.get(target), &p)
	return p
}

// pages follows the links to the end.
func (s *service) pages(t *testing.T, path string, size int) (all []map[string]any, count int) {
	t.Helper()
	target := fmt.Sprintf("%s?api-version=2024-07-01&maxpagesize=%d", path, size)
	for ; target != ""; count++ {
		if count > manyUsers {
			t.Fatalf("%s has no last page", path)
		}
		p := s.page(t, target)
		if len(p.Value) > size || len(p.Value) < size && p.NextLink != "" {
			t.Fatalf("%s: %d items, next %q", target, len(p.Value), p.NextLink)
		}
		next := fixture.Must(url.Parse(p.NextLink))(t)
		all, target = append(all, p.Value...), next.RequestURI()
		if p.NextLink == "" {
			target = ""
		}
	}
	return all, count
}

func TestAHundredThousandUsersAreListed(t *testing.T) {
	s := newService(t)
	ids := s.register(t, manyUsers)
	whole := s.page(t, "/gov/service/users?api-version=2024-07-01")
	fixture.Equal(t, whole.NextLink, "", "a whole list has a next page")
	parts, count := s.pages(t, "/gov/service/users", 9999)
	fixture.Equal(t, count, manyUsers/9999+1, "pages")
	for name, list := range map[string][]map[string]any{"whole": whole.Value, "in pages": parts} {
		var got []string
		for _, u := range list {
			got = append(got, u["userId"].(string))
		}
		fixture.DeepEqual(t, got, ids, name)
	}
}

// The pages together are the whole list.
func TestEveryListHasPages(t *testing.T) {
	s := newService(t)
	s.register(t, 7)
	s.leaveOpen(t, 7)
	tx := s.store.Begin()
	for i := range 5 {
		tables.Modules.Put(tx, fmt.Sprintf("/m %d&?.js", i), []byte("x"))
	}
	s.append(tx.WriteSet())
	tx.Release()
	for _, path := range []string{
		"/gov/members/proposals", "/gov/service/members", "/gov/service/users",
		"/gov/service/nodes", "/gov/service/javascript-modules",
	} {
		whole := s.page(t, path+version).Value
		for size := 1; size <= len(whole)+1; size++ {
			parts, count := s.pages(t, path, size)
			if fmt.Sprint(parts) != fmt.Sprint(whole) || count != max(1, (len(whole)+size-1)/size) {
				t.Errorf("%s in pages of %d: %d items in %d pages, want %d", path, size,
					len(parts), count, len(whole))
			}
		}
	}
}

// An entry that exists all the time is listed exactly once.
func TestPagesLastWhileTheListChanges(t *testing.T) {
	s := newService(t)
	ids := s.register(t, 10)
	first := s.page(t, "/gov/service/users?api-version=2024-07-01&maxpagesize=5")
	tx := s.store.Begin()
	tables.UserCerts.Delete(tx, ids[4]) // the last one of the page
	tables.UserCerts.Put(tx, strings.Repeat("0", 64), []byte("earlier"))
	s.append(tx.WriteSet())
	tx.Release()
	link := fixture.Must(url.Parse(first.NextLink))(t)
	second := s.page(t, link.RequestURI())
	if len(second.Value) != 5 || second.Value[0]["userId"] != ids[5] || second.NextLink != "" {
		t.Errorf("the second page: %v", second)
	}
}

func TestBadPagesAreRefused(t *testing.T) {
	s := newService(t)
	const size = "The value of 'maxpagesize' must be a number from 1 to 10000."
	const after = "The value of 'after' is not one of this service: follow nextLink as it is."
	for query, want := range map[string]string{
		"maxpagesize=0": size, "maxpagesize=-1": size, "maxpagesize=10001": size,
		"maxpagesize=": size, "maxpagesize=ten": size, "after=eA": size,
		"maxpagesize=1&after=": after, "maxpagesize=1&after=!": after, "maxpagesize=1&after=eA": "",
		"maxpagesize=10000": "",
	} {
		resp := s.get("/gov/service/users?api-version=2024-07-01&" + query)
		var e struct {
			Error struct{ Code, Message string }
		}
		fixture.Decode(t, resp.Body, &e)
		if e.Error.Message != want || want != "" &&
			(resp.Status != http.StatusBadRequest || e.Error.Code != "InvalidQueryParameterValue") {
			t.Errorf("%s: %d %s", query, resp.Status, resp.Body)
		}
	}
}

// TestLinksNameTheHostThatWasCalled: they have that host, and nothing else that the client sent.
func TestLinksNameTheHostThatWasCalled(t *testing.T) {
	s := newService(t)
	ids := s.register(t, 2)
	query := "?after=" + base64.RawURLEncoding.EncodeToString([]byte(ids[0])) +
		"&api-version=2024-07-01&maxpagesize=1"
	for host, want := range map[string]string{
		"":                    "/gov/service/users" + query,
		"ledger.example:8000": "https://ledger.example:8000/gov/service/users" + query,
		"[::1]:8000":          "https://[::1]:8000/gov/service/users" + query,
		"a/b?c#d":             "https://a%2Fb%3Fc%23d/gov/service/users" + query,
	} {
		resp := s.call(http.MethodGet, "/gov/service/users?api-version=2024-07-01&maxpagesize=1",
			nil, map[string]any{"host": host})
		var p paged
		if err := json.Unmarshal(resp.Body, &p); err != nil || p.NextLink != want {
			t.Errorf("host %q: %q, want %q, %v", host, p.NextLink, want, err)
		}
	}
}

// Members see the open proposals and the voters although an old row cannot be read.
func TestListsWithRowsThatCannotBeRead(t *testing.T) {
	s := newService(t)
	open := strings.Repeat("1", 64)
	tx := s.store.Begin()
	defer tx.Release()
	for _, row := range [][3]string{
		{tables.ProposalsInfoTable, open, `{"ballots":{},"proposer_id":"x","state":"Open"}`},
		{tables.ProposalsInfoTable, strings.Repeat("2", 64), `{"ballots":[],"state":"Open"}`},
		{tables.MembersInfo, s.people["member2"].id, `{"status":5}`},
		{tables.ServiceConfigTable, string(tables.Z8), `{"recovery_threshold":-1}`},
	} {
		tables.Bytes{Name: row[0]}.Put(tx, row[1], []byte(row[2]))
	}
	s.append(tx.WriteSet())
	for path, want := range map[string]string{
		"/gov/members/proposals": open,
		"/gov/service/members":   s.people["member0"].id,
		"/gov/service/info":      `"status"`,
	} {
		s.expect(s.get(path+version), http.StatusOK, want)
	}
}

// manyOpen is the number of open proposals, each with a ballot of 4 KiB.
const manyOpen = 10_000

func (s *service) leaveOpen(t *testing.T, count int) {
	t.Helper()
	by := s.people["member0"].id
	ballot := "export function vote () { return false } // " + strings.Repeat("x", 4<<10)
	tx := s.store.Begin()
	defer tx.Release()
	for i := range count {
		tables.Proposals.Put(tx, idOf(i), []byte(`{"actions":[]}`))
		fixture.Check(t, tables.ProposalsInfo.Put(tx, idOf(i), tables.ProposalInfo{
			Ballots: map[string]string{by: ballot}, ProposerID: by, State: tables.Open,
		}))
	}
	s.append(tx.WriteSet())
}

// TestTenThousandOpenProposalsAreListed: the list has all of them, ordered by id, and its cost
// grows in proportion.
func TestTenThousandOpenProposalsAreListed(t *testing.T) {
	s := newService(t)
	s.leaveOpen(t, manyOpen)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	resp := s.get("/gov/members/proposals?api-version=2024-07-01")
	runtime.ReadMemStats(&after)
	var list struct {
		Value []struct{ ProposalID, ProposalState string }
	}
	s.decode(resp, &list)
	if len(list.Value) != manyOpen {
		t.Fatalf("%d proposals", len(list.Value))
	}
	if !slices.IsSortedFunc(list.Value, func(a, b struct{ ProposalID, ProposalState string }) int {
		return strings.Compare(a.ProposalID, b.ProposalID)
	}) {
		t.Error("they are not in order")
	}
	each := (after.TotalAlloc - before.TotalAlloc) / manyOpen
	t.Logf("%d bytes for each, an answer of %d", each, len(resp.Body))
	if each > 100<<10 {
		t.Errorf("listing allocates %d bytes for each proposal of 4 KiB", each)
	}
}
