// folder.go writes the folder that a team may send to others.

package acceptance

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
)

// Files of the folder.
const (
	ReportFile   = "report.json"
	hostFile     = "host.json"
	commandsFile = "logs/commands.log"
)

// folder remembers its first error, so that a full disk is no verdict about the hardware.
type folder struct {
	dir string
	err error
}

// write adds to the end of a file.
func (f *folder) write(name string, content []byte) {
	f.err = cmp.Or(f.err, appendFile(filepath.Join(f.dir, name), content))
}

func (f *folder) writeJSON(name string, v any) {
	text, err := json.MarshalIndent(v, "", "  ")
	f.err = cmp.Or(f.err, err)
	f.write(name, append(text, '\n'))
}

func appendFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Close())
}
