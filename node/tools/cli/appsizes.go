package cli

import (
	"context"
	"fmt"
	"io"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/escape"
	"concordat/ledger/padding"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/appmanifest"
	"concordat/node/tools/develop/testbed"
)

// appTestSizes is what `app test` has found out about the sizes of a confidential app.
type appTestSizes struct {
	Entry    int `json:"entry_bytes"`
	Response int `json:"response_bytes"`
	// Stored is set if the app has compact stored responses.
	Stored int `json:"stored_bytes,omitempty"`
	// Uneven are the routes that have several sizes under any setting.
	Uneven []string `json:"uneven_routes,omitempty"`

	// before and after are the app's setting at the start and at the end of the command.
	before, after padding.Sizes
	// needed is after, with each size raised as far as the tests need it.
	needed padding.Sizes
	// compact is set if compact stored responses, which the app lacks, would shrink its entries.
	compact padding.Sizes
}

// fitAppSizes puts the measured sizes into a generated app.json. It lowers a size only if all tests
// have run and passed. It returns nil for an app that is not confidential.
func fitAppSizes(ctx context.Context, dir string, b *bundle.Bundle,
	meter *testbed.SizeMeter, isWhole bool) (*appTestSizes, error) {
	smallest, uneven := meter.Smallest(padding.Sizes{})
	if !smallest.IsSet() {
		return nil, nil
	}
	before := appmanifest.FromBundle(b).Sizes()
	floor := padding.Default
	if !isWhole {
		floor = floor.Max(before)
	}
	if wanted, _ := meter.Smallest(floor); wanted != before {
		_, err := (&appfolder.Reader{Writes: true, Sizes: wanted}).Read(ctx, dir)
		if err == nil { // the file may be written by hand, or not be writable
			b, err = new(appfolder.Reader).Read(ctx, dir)
		}
		if err != nil {
			return nil, err
		}
	}
	s := &appTestSizes{before: before, after: appmanifest.FromBundle(b).Sizes()}
	s.needed, _ = meter.Smallest(s.after)
	if compact, unevenIfCompact := meter.SmallestCompact(); s.after.Stored > 0 {
		smallest, uneven = compact, unevenIfCompact
	} else if isWhole && compact.Entry < smallest.Entry {
		s.compact = compact
	}
	s.Entry, s.Response, s.Stored = smallest.Entry, smallest.Response, smallest.Stored
	s.Uneven = uneven
	return s, nil
}

func (s *appTestSizes) print(w io.Writer) {
	if s == nil {
		return
	}
	smallest := padding.Sizes{Entry: s.Entry, Response: s.Response, Stored: s.Stored}
	fmt.Fprintf(w, "smallest sizes for these tests: %s\n", appmanifest.FormatSizes(smallest))
	if s.compact.IsSet() {
		fmt.Fprintf(w, "with compact stored responses: %s\n", appmanifest.FormatSizes(s.compact))
	}
	if s.after != s.before {
		fmt.Fprintf(w, "app.json now has %s: deploy the app again\n", appmanifest.FormatSizes(s.after))
	}
	if s.needed != s.after {
		fmt.Fprintf(w, "the app's sizes can show what a request did: set \"confidential\" to %s\n",
			appmanifest.FormatSizes(s.needed))
	}
	for _, route := range s.Uneven {
		fmt.Fprintf(w, "%s has several sizes under any setting: check that they show no secret\n",
			escape.Line(route))
	}
}
