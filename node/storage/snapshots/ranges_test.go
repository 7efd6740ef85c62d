package snapshots

import "testing"

func TestRanges(t *testing.T) {
	const size = 100
	for _, c := range []struct{ header, dev5, released string }{
		{"bytes=5-", "bytes 5-100/100", "bytes 5-99/100"},
		{"bytes=-7", "bytes 93-100/100", "bytes 93-99/100"},
		{"bytes=-700", "bytes 0-100/100", "bytes 0-99/100"},
		{"bytes=10-10", "bytes 10-10/100", "bytes 10-10/100"},
		{"bytes=1-5 ", "bytes 1-5/100", "bytes 1-5/100"},
		{"bytes=0-99", "bytes 0-99/100", "bytes 0-99/100"},
		{"bytes=0-100", "bytes 0-100/100", "bytes 0-99/100"},
		{"bytes=0-99999999", "bytes 0-100/100", "bytes 0-99/100"},
		{"bytes=100-", "bytes 100-100/100", "Start of range 100 is larger than total file size 100"},
		{"bytes=101-", "Start of range 101 is larger than total file size 100", ""},
		{"bytes=9-3", "Invalid range: Start (9) and end (3) out of order", ""},
		{"bytes=-", "Invalid range: Must contain range-start or range-end", ""},
		{"bytes=5", "Invalid format, cannot parse range in bytes=5", ""},
		{"bytes=5-6-7", "Invalid format, cannot parse range in bytes=5-6-7", ""},
		{"bytes=foo-5", "Unable to parse start of range value foo in bytes=foo-5", ""},
		{"bytes=5-foo", "Unable to parse end of range value foo in bytes=5-foo", ""},
		{"bytes=-foo", "Unable to parse end of range offset value foo in bytes=-foo", ""},
		{"bytes=99999999999999999999-", "Unable to parse start of range value 99999999999999999999 in bytes=99999999999999999999-", ""},
		{"bytes=0-1,3-4", "Multiple ranges are not supported", ""},
		{"items=0-5", "Only 'bytes' is supported as a Range header unit", ""},
		{"", "Only 'bytes' is supported as a Range header unit", ""},
	} {
		if c.released == "" {
			c.released = c.dev5
		}
		for inclusive, want := range map[bool]string{false: c.dev5, true: c.released} {
			w, err := ParseRange(c.header, size, inclusive)
			got := ""
			if err != nil {
				got = err.Error()
			} else if got = w.ContentRange(size, inclusive); w.Start < 0 || w.End < w.Start ||
				w.End > size || !w.Partial {
				t.Errorf("%q: %+v", c.header, w)
			}
			if got != want {
				t.Errorf("%q, inclusive %t: %s, want %s", c.header, inclusive, got, want)
			}
		}
	}
	for header, lengths := range map[string][2]int64{
		"bytes=10-10": {0, 1}, "bytes=0-99": {99, 100}, "bytes=99-99": {0, 1},
	} {
		for i, inclusive := range []bool{false, true} {
			if w, err := ParseRange(header, size, inclusive); err != nil || w.Len() != lengths[i] {
				t.Errorf("%q: %d bytes, %v", header, w.Len(), err)
			}
		}
	}
}

func FuzzParseRange(f *testing.F) {
	f.Add("bytes=5-10", int64(100))
	f.Add("bytes=-1", int64(1))
	f.Fuzz(func(t *testing.T, header string, size int64) {
		if size < 0 {
			size = -(size + 1)
		}
		for _, inclusive := range []bool{false, true} {
			if w, err := ParseRange(header, size, inclusive); err == nil &&
				(w.Start < 0 || w.Len() < 0 || w.End > size) {
				t.Errorf("%q over %d bytes: %+v", header, size, w)
			}
		}
	})
}
