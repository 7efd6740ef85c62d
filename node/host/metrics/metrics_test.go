package metrics

import (
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestBucketsHoldWhatIsUpToTheirBound(t *testing.T) {
	for _, c := range []struct {
		d     time.Duration
		bound float64 // the least one that holds it; 0 for none
	}{
		{-time.Second, 16e-6}, {0, 16e-6}, {16 * time.Microsecond, 16e-6},
		{16*time.Microsecond + 1, 32e-6}, {32 * time.Microsecond, 32e-6},
		{time.Millisecond, 1024e-6}, {time.Second, 1.048576},
		{time.Minute, 67.108864}, {67108864 * time.Microsecond, 67.108864}, {time.Hour, 0},
	} {
		var h Histogram
		h.Add(c.d)
		got := Sum(&h)
		if got.Count != 1 || len(got.Within) != numFiniteBuckets {
			t.Errorf("%v: %+v", c.d, got)
		}
		for bound, n := range got.Within {
			if held := c.bound != 0 && bound >= c.bound; held != (n == 1) {
				t.Errorf("%v: %d up to %v", c.d, n, bound)
			}
		}
	}
}

func TestSumOverHistograms(t *testing.T) {
	var a, b Histogram
	a.Add(time.Second)
	b.Add(2 * time.Second)
	b.Add(time.Millisecond)
	got := Sum(&a, &b)
	if got.Count != 3 || got.Sum != 3.001 || got.Within[1.048576] != 2 {
		t.Errorf("%+v", got)
	}
}

func TestResponsesAreCountedByClass(t *testing.T) {
	var a Answers
	for _, status := range []int{0, 100, 204, 404, 503, 700} {
		a.Add(status, time.Second)
	}
	for i, want := range []uint64{3, 0, 1, 2} {
		fixture.Equal(t, Sum(&a[i]).Count, want, i+FirstClass, "xx")
	}
}

func TestFormatFollowsTheClient(t *testing.T) {
	const text, open = "text/plain; version=0.0.4", "application/openmetrics-text; version="
	for accept, want := range map[string]string{
		"": "", "*/*": "", "application/json": "", "image/png": "", "text/html, */*;q=0.8": "",
		"application/json, text/plain, */*":                     "", // many clients in JavaScript
		"text/plain, application/json, application/*+json, */*": "", // Spring
		"text/plain, */*": "", "*/*, text/plain;q=0.1": "", "text/plain;q=0": "",
		"text/plain": text,
		"text/plain;version=0.0.4;q=0.9, */*;q=0.1":     text,
		"text/plain;q=0.1, application/json":            "",
		"application/openmetrics-text":                  open + "0.0.1",
		"application/openmetrics-text; version=1.0.0":   open + "1.0.0",
		"application/vnd.google.protobuf, text/plain":   text,
		"application/openmetrics-text;version=9, */*":   "",
		strings.Repeat("a/b;c=d,", 1000) + "text/plain": text,
		// Prometheus 3
		"application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,application/openmetrics-text;version=0.0.1;q=0.5,text/plain;version=1.0.0;escaping=allow-utf-8;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2": open + "1.0.0",
	} {
		if got := NegotiateFormat(accept); !strings.HasPrefix(got, want) || want == "" &&
			got != "" {
			t.Errorf("%.80q: %q, want %q", accept, got, want)
		}
	}
}

func TestText(t *testing.T) {
	var h Histogram
	h.Add(time.Second)
	d := Sum(&h)
	all := []Series{
		{Name: "a_total", Help: "A.", Samples: []Sample{{Value: 2}}},
		{Name: "b_bytes", Help: "B.", Labels: []string{"of"}, Samples: []Sample{{Labels: []string{"x"}, Value: 3}}},
		{Name: "c_seconds", Help: "C.", Samples: []Sample{{Durations: &d}}},
		{Name: "none", Help: "None."},
	}
	for format, end := range map[string]string{
		NegotiateFormat("text/plain"):                   "\n",
		NegotiateFormat("application/openmetrics-text"): "# EOF\n",
	} {
		b, err := Encode(format, all)
		if err != nil {
			t.Fatal(err)
		}
		text := string(b)
		for _, want := range []string{
			"# HELP b_bytes B.\n# TYPE b_bytes gauge\nb_bytes{of=\"x\"} 3", " counter\na_total 2",
			`c_seconds_bucket{le="0.524288"} 0`, `c_seconds_bucket{le="1.048576"} 1`,
			"c_seconds_sum 1", "c_seconds_count 1", "\ngo_goroutines ",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%s: there is no %q in\n%.2000s", format, want, text)
			}
		}
		if !strings.HasSuffix(text, end) || strings.Contains(text, "none") {
			t.Errorf("%s: it ends with %q", format, text[len(text)-20:])
		}
	}
}

func TestWrongSeriesAreErrors(t *testing.T) {
	for what, s := range map[string]Series{
		"the same twice":  {Name: "a", Samples: []Sample{{}, {}}},
		"a missing label": {Name: "a", Labels: []string{"b"}, Samples: []Sample{{}}},
		"a name of Go":    {Name: "go_goroutines", Samples: []Sample{{}}},
	} {
		if text, err := Encode(NegotiateFormat("text/plain"), []Series{s}); err == nil {
			t.Errorf("%s is no error: %.300s", what, text)
		}
	}
}
