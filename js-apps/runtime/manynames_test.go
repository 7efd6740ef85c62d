//go:build integration

package runtime

import (
	"fmt"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestManyOrdinaryNames(t *testing.T) {
	members := func(format string, step int) string {
		return "{" + joinN(20_000, func(k int) string { return fmt.Sprintf(format, k*step) }) + "}"
	}
	for name, text := range map[string]string{
		"numbered":      members(`"k%d":0`, 1),
		"hexadecimal":   members(`"%016x":"a:b"`, 4096),
		"indices":       members(`"%d":0`, 1),
		"offsets":       members(`"%d":0`, 4096),
		"round times":   members(`"%d":0`, 3600),
		"escapes":       members(`"\"\u00e9%d" : {}`, 1),
		"records":       "[" + joinN(20_000, func(int) string { return `{"a":1,"b":{"c":[]}}` }) + "]",
		"all different": "[" + joinN(20_000, func(k int) string { return fmt.Sprintf(`{"k%d":0}`, k) }) + "]",
	} {
		parseBothWays(t, text, func(i *Isolate, v Value, thrown string) {
			fixture.Equal(t, thrown, "", name)
			again, _ := i.Text(i.Stringify(v))
			want := strings.NewReplacer(`\u00e9`, "é", " ", "").Replace(text)
			fixture.Equal(t, again == want, true, name, "is parsed to the same")
		})
	}
}
