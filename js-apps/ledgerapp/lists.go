package ledgerapp

import (
	"time"

	"concordat/ledger"
	"concordat/node/app"
)

// A page ends at the first of these limits, or after readTimeout.
const (
	maxPageItems = 1000
	maxPageBytes = 4 << 20
)

type entriesRequest struct {
	Collection *string `query:"collectionId"`
	Tag        *string `query:"tag"`
	From       *string `query:"fromTransactionId"`
	To         *string `query:"toTransactionId"`
	Cursor     *string `query:"cursor"`
}

// selection is the part of a list of entries that is still to come.
type selection struct {
	Collection, Tag string
	First, Last     ledger.Seqno
	// PendingView is that of Last if it was not committed at the first page.
	PendingView ledger.View `json:",omitempty"`
}

func (in entriesRequest) selection(c *app.Ctx) (s selection, err error) {
	if in.Cursor != nil {
		if err := decodeCursor(listName(c.Path()), *in.Cursor, &s); err != nil {
			return s, err
		}
		// After a rollback, an idle ledger would never reach the end of the list.
		end := ledger.TxID{View: s.PendingView, Seqno: s.Last}
		if s.PendingView != 0 && c.Await(end, 0) == "Invalid" {
			s.Last, s.PendingView = min(s.Last, c.LastCommitted().Seqno), 0
		}
		return s, nil
	}
	s = selection{Tag: valueOr(in.Tag, ""), First: 1, Last: c.LastCommitted().Seqno}
	if s.Collection, err = parseCollection(in.Collection); err != nil {
		return s, err
	}
	if in.From != nil {
		from, err := parseTxID("fromTransactionId", *in.From)
		if err != nil {
			return s, err
		}
		s.First = from.Seqno
	}
	if in.To != nil {
		to, err := parseTxID("toTransactionId", *in.To)
		if err != nil {
			return s, err
		}
		if to.Seqno < s.First {
			return s, invalidInput("toTransactionId is before fromTransactionId.")
		}
		s.Last, s.PendingView = lastToList(c, to)
	}
	return s, validateTags(s.Tag, 1)
}

// lastToList returns the end of a list. It waits for a pending transaction, but not for one that
// may never come.
func lastToList(c *app.Ctx, to ledger.TxID) (last ledger.Seqno, pendingView ledger.View) {
	if c.Await(to, readTimeout) == statePending {
		return to.Seqno, to.View
	}
	return min(to.Seqno, c.LastCommitted().Seqno), 0
}

// find returns the transactions of the next page, and up to where they are complete.
func (s selection) find(c *app.Ctx) (seqnos []ledger.Seqno, through ledger.Seqno, err error) {
	span := app.Span{First: s.First, Last: s.Last, Limit: maxPageItems, Timeout: readTimeout}
	if s.Tag != "" {
		return tagged.WritesIn(c, [2]string{s.Collection, s.Tag}, span)
	}
	return entries.WritesIn(c, s.Collection, span)
}

// checkFirstEntry fails for a collection that began, up to last, in a lost part of the ledger. The
// index would take it for one that began later.
func checkFirstEntry(c *app.Ctx, collection string, last ledger.Seqno) error {
	first, known, err := collections.PreviousWrite(c, collection)
	if known && first <= last {
		_, _, err = entries.Writes(c, collection, first, first)
	}
	return err
}

type entriesPage struct {
	State    string      `json:"state"`
	Entries  []entryView `json:"entries"`
	Next     string      `json:"nextLink,omitempty"`
	Progress *progress   `json:"progress,omitempty"`
}

func listEntries(c *app.Ctx, in entriesRequest) (*entriesPage, error) {
	s, err := in.selection(c)
	if err != nil {
		return nil, err
	}
	seqnos, through, err := s.find(c)
	if err == nil && s.First <= 1 {
		err = checkFirstEntry(c, s.Collection, s.Last)
	}
	if err != nil {
		return nil, err
	}
	page := &entriesPage{State: stateReady, Entries: make([]entryView, 0, len(seqnos))}
	size, deadline := 0, time.Now().Add(readTimeout)
	err = entries.ValuesAt(c, s.Collection, seqnos, func(id ledger.TxID, e entry) bool {
		page.Entries = append(page.Entries, e.view(s.Collection, id))
		size += len(s.Collection) + len(e.tags) + len(e.contents)
		if size >= maxPageBytes || time.Until(deadline) < 0 {
			through = id.Seqno
			return false
		}
		return true
	})
	if err != nil || through >= s.Last {
		return page, err
	}
	s.First = through + 1
	if page.Next, err = nextLink(c.Path(), s); err == nil && len(page.Entries) == 0 {
		page.State = stateLoading
		page.Progress, err = indexProgress(c)
	}
	return page, err
}

// progress says how far the node has read the ledger for its index, as seqnos.
type progress struct {
	Indexed   ledger.Seqno `json:"indexed"`
	Committed ledger.Seqno `json:"committed"`
}

func indexProgress(c *app.Ctx) (*progress, error) {
	indexed, err := entries.IndexedThrough(c)
	return &progress{indexed, c.LastCommitted().Seqno}, err
}

type pageRequest struct {
	Cursor *string `query:"cursor"`
}

// readPage returns a page of a table, and the link to the next one if there is more.
func readPage[V any](c *app.Ctx, table app.Map[string, V],
	in pageRequest) (rows []app.Entry[string, V], next string, err error) {
	r := app.Range[string]{Limit: maxPageItems + 1}
	if in.Cursor != nil {
		if err := decodeCursor(listName(c.Path()), *in.Cursor, &r.After); err != nil {
			return nil, "", err
		}
	}
	if rows, err = table.Range(c, r); len(rows) > maxPageItems {
		rows = rows[:maxPageItems]
		next, err = nextLink(c.Path(), rows[maxPageItems-1].Key)
	}
	return rows, next, err
}

type collectionsPage struct {
	Collections []collectionView `json:"collections"`
	Next        string           `json:"nextLink,omitempty"`
}

func listCollections(c *app.Ctx, in pageRequest) (collectionsPage, error) {
	rows, next, err := readPage(c, collections, in)
	page := collectionsPage{make([]collectionView, len(rows)), next}
	for i, row := range rows {
		page.Collections[i].Collection = row.Key
	}
	return page, err
}
