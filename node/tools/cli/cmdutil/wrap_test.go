package cmdutil

import (
	"testing"

	"concordat/tests/fixture"
)

func TestWrapTextKeepsSentencesItemsAndCode(t *testing.T) {
	fixture.Equal(t, WrapText("One two\nthree four five six.\nExit code 4:\nno.\n\n"+
		"Either\n  * this is the first\n    item; or\n  * not\nkey\n    what it means here\n"+
		"\tsource <(a line of code)", 20), `One two three four
five six.
Exit code 4: no.

Either
  * this is the
    first item; or
  * not
key
    what it means
    here
	source <(a line of code)
`)
}

func TestWrapCommandBreaksOutsideOfQuotes(t *testing.T) {
	const line = `  concordat call /app --as user0 --data '{"a": "b c d"}' --committed`
	fixture.Equal(t, WrapCommand(line, len(line)), line+"\n")
	fixture.Equal(t, WrapCommand(line, 28), `  concordat call /app \
      --as user0 --data \
      '{"a": "b c d"}' \
      --committed
`)
}
