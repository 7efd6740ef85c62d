// Package systemd tests the package for Debian and its units under a real systemd, in containers of
// systemd-nspawn. `make systemd` prepares and runs it.
package systemd
