package founding

import "path/filepath"

// ReadOperatorID returns the id of the operator in an organisation's folder, "" if it has none.
func ReadOperatorID(dir string) string {
	text, _ := readFile(filepath.Join(dir, operatorCertFile))
	return certID(string(text))
}
