package textfile_test

import (
	"strings"
	"testing"

	"concordat/ledger/base/textfile"
	"concordat/tests/fixture"
)

func TestLastLineOfALongLog(t *testing.T) {
	name := fixture.Save(t, "log", strings.Repeat("line\n", 1<<16)+"the cause\n\n")
	fixture.Equal(t, fixture.Must(textfile.LastLine(name))(t), "the cause")
}
