package outputs

import (
	"errors"
	"os"
)

// Files has the files that Cleanup removes or restores: the PID file, and the certificate of
// another service that a new one replaced. The zero value has none.
type Files struct {
	pid *PIDFile
	// paths of the new service's certificate, and of the one that it replaced
	service, preserved string
}

// WritePID writes the PID file.
func (f *Files) WritePID(path string) (err error) {
	f.pid, err = WritePID(path)
	return err
}

// PreserveServiceCert preserves the file at the path where the certificate of a new service is
// written next. It may be the certificate of another service, which is needed to recover that one's
// ledger. Like Preserve, it returns the second name.
func (f *Files) PreserveServiceCert(path string) (preserved string, err error) {
	if preserved, err = Preserve(path); err == nil {
		f.service, f.preserved = path, preserved
	}
	return preserved, err
}

// Cleanup removes the PID file. If the new service was never made, it also restores the certificate
// of the other one: a recovery may end before it has read the ledger, and is then tried again with
// that certificate.
func (f *Files) Cleanup(founded bool) error {
	err := f.pid.Remove()
	if f.preserved != "" && !founded {
		err = errors.Join(err, os.Rename(f.preserved, f.service))
	}
	return err
}
