package action

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"concordat/tests/fixture"
)

func TestANoteIsWhatAConstitutionWouldRead(t *testing.T) {
	long := strings.Repeat("é", MaxTitleLength)
	for text, want := range map[string]Note{
		`{"title":"a","reason":"b\nc","actions":[]}`: {Title: "a", Reason: "b\nc"},
		`{"title":"first","title":"last"}`:           {Title: "last"},
		`{"title":"plain","\u0074itle":"escaped"}`:   {Title: "escaped"},
		`{"title":"small","Title":"big"}`:            {Title: "small"},
		`{"TITLE":"a","Reason":"b","reaſon":"c"}`:    {},
		`{"title":"a","title":7,"reason":["b"]}`:     {},
		`{"title":"two\nlines","reason":"b"}`:        {Reason: "b"},
		`{"title":"` + long + `"}`:                   {Title: long},
		`{"title":"` + long + `x"}`:                  {},
		`[{"title":"a"}]`:                            {},
		`{"title":"a"`:                               {},
	} {
		if got := ParseNote([]byte(text)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestLimitsOfAReason(t *testing.T) {
	for reason, valid := range map[string]bool{
		strings.Repeat("é", MaxReasonLength): true, strings.Repeat("é", MaxReasonLength+1): false,
		strings.Repeat("a\n", MaxReasonLines-1) + "a": true,
		strings.Repeat("a\n", MaxReasonLines) + "a":   false, "\xff": false,
	} {
		if err := (Note{Reason: reason}).Validate(); (err == nil) != valid {
			t.Errorf("%d bytes: %v", len(reason), err)
		}
	}
}

func TestAddingANoteKeepsTheRest(t *testing.T) {
	const actions = `"actions":[{"name":"x","args":{"z":12345678901234567891,"a":"<"}}]`
	text := `{` + actions + `,"title":"old","Title":"other","reason":"kept","title":"older"}`
	got := fixture.Must(Note{Title: "new"}.AddTo([]byte(text)))(t)
	if want := `{"title":"new","reason":"kept",` + actions + `,"Title":"other"}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, err := (Note{}).AddTo([]byte("no JSON")); err != nil || string(got) != "no JSON" {
		t.Errorf("an empty note gives %s, %v", got, err)
	}
	if _, err := (Note{Title: "a"}).AddTo([]byte("[]")); err == nil {
		t.Error("a list got a title")
	}
}

func TestQuotedWordsStayInsideTheirMarks(t *testing.T) {
	if got, want := Quote("a\"\n\x1b[2K\u202e\\"), `"a\"\n\x1b[2K\u202e\\"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	word := strings.Repeat("x", blockWidth)
	got := QuoteBlock("one\r\n\nWARNING\rtwo " + word + "y")
	if want := []string{"> one", ">", `> WARNING\rtwo`, "> " + word, "> y"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzNote(f *testing.F) {
	f.Add(`{"title":"a","actions":[]}`, "b\u202e", "c\n\x1b")
	f.Fuzz(func(t *testing.T, text, title, reason string) {
		note := Note{Title: title, Reason: reason}
		out, err := note.AddTo([]byte(text))
		if err == nil && title != "" && reason != "" && ParseNote(out) != note {
			t.Errorf("%q was written, and %q is read", note, ParseNote(out))
		}
		if err := (Note{Title: NewTitle("%s", title)}).Validate(); err != nil {
			t.Error(err)
		}
		for _, line := range QuoteBlock(reason) {
			if line[0] != '>' || strings.ContainsAny(line, "\n\r\x1b\u202e") ||
				utf8.RuneCountInString(line) > blockWidth+2 {
				t.Errorf("a line is %q", line)
			}
		}
	})
}

func TestOneActionCannotHideAmongMany(t *testing.T) {
	snapshots := slices.Repeat([]Step{{Name: "trigger_snapshot", Title: "Make a snapshot"}}, 40)
	steps := slices.Concat(snapshots, []Step{{Name: "remove_member", Title: "Remove bob"}}, snapshots)
	var titles []string
	for _, s := range steps {
		titles = append(titles, s.Title)
	}
	if got := Fold(titles); !slices.Equal(got, []Folded{{0, 80, "1-40, 42-81"}, {40, 1, "41"}}) {
		t.Errorf("folded: %v", got)
	}
	for i := range 50 {
		steps = append(steps, Step{Name: "set_user", Title: fmt.Sprint("Add user ", i)})
	}
	const want = "Make a snapshot (80 times); Remove bob; Add user 0, and 49 more of this kind"
	if got := Summarize(steps); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
