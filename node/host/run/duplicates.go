package run

import (
	"bytes"
	"encoding/json"
	"strings"

	"concordat/ledger/base/textfile"
	"concordat/node/host/config"
)

// findDuplicateKeys returns the keys that an object of a JSON configuration has twice. YAML refuses
// them by itself.
func findDuplicateKeys(file []byte) (list []config.IgnoredKey) {
	text, err := textfile.Decode(file)
	if err != nil || !json.Valid(text) { // which also bounds the depth
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var value func(path string)
	value = func(path string) {
		open, _ := d.Token() // a valid text has no errors
		if _, nested := open.(json.Delim); !nested {
			return
		}
		for seen := map[string]bool{}; d.More(); {
			at := path
			if open == json.Delim('{') {
				token, _ := d.Token()
				key, _ := token.(string)
				if at = strings.TrimPrefix(path+"."+key, "."); seen[key] {
					list = append(list, config.IgnoredKey{
						Key: "the first " + at, Why: "the key is there twice, and the last one counts",
					})
				}
				seen[key] = true
			}
			value(at)
		}
		_, _ = d.Token()
	}
	value("")
	return list
}
