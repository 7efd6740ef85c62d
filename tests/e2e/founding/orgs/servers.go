package orgs

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"concordat/node/tools/operate/units"
	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
)

// Servers are the three machines of an organisation, as docs/SYSTEMD.md has them. Each is a folder
// that stands for its root. A role runs the command of its shipped unit, in that unit's folder and
// with a home of its own. tests/systemd has the real systemd.
type Servers struct {
	// BackupPlace is given to each installation of the backup job.
	BackupPlace string

	org             *Org
	followerAddress string
	roots           map[string]string // by role
}

// unitNames are those of the roles.
var unitNames = map[string]string{
	"node": "concordat", "follower": "concordat-follow", "backup": "concordat-backup",
}

// NewServers returns empty machines.
func (o *Org) NewServers() *Servers {
	s := &Servers{
		org: o, BackupPlace: filepath.Join(o.t.TempDir(), "backup"), roots: map[string]string{},
		followerAddress: fmt.Sprint("127.0.0.1:", ports.Reserve(o.t, 1)),
	}
	for role := range unitNames {
		s.roots[role] = o.t.TempDir()
	}
	return s
}

// Export runs that command, with the flag that a first one needs, and returns what it printed.
func (s *Servers) Export() string {
	s.org.t.Helper()
	line := "concordat systemd export"
	if _, err := os.Stat(s.org.Path("systemd")); err != nil {
		line += " --follower-address " + s.followerAddress
	}
	return s.org.Run(line).Exits(0).Out
}

var printedInstallation = regexp.MustCompile(`(?m)^  concordat systemd install systemd/(\w+)\.zip$`)

// Renew exports, and does what that prints.
func (s *Servers) Renew() {
	s.org.t.Helper()
	out := s.Export()
	if strings.Contains(out, "nothing has changed") {
		return
	}
	for _, m := range printedInstallation.FindAllStringSubmatch(out, -1) {
		s.Install(m[1])
	}
}

// Install brings the role's file to its server, and does what the command does under systemd. It
// leaves the first backup to RunBackup.
func (s *Servers) Install(role string) {
	s.org.t.Helper()
	export := fixture.File(s.org.t, s.org.Path("systemd/"+role+".zip"))
	fixture.Write(s.org.t, filepath.Join(s.roots[role], role+".zip"), export)
	archive := fixture.Must(units.ReadArchive(bytes.NewReader(export), int64(len(export))))(s.org.t)
	server := units.Server{Root: s.roots[role], ActAs: units.ActAsSelf}
	if !server.HasNode(archive) {
		s.Stop(role)
	}
	line := "concordat systemd install " + role + ".zip --root ."
	if role == "backup" {
		line += " --backup " + s.BackupPlace
	}
	s.machine(s.roots[role]).Run(line).Exits(0)
	if p := *s.process(role); role != "backup" && (p == nil || p.HasExited()) {
		s.Start(role)
	}
}

// machine returns the organisation as it is in a folder of a server.
func (s *Servers) machine(dir string) *Org {
	at := *s.org
	at.Dir, at.home = dir, dir
	return &at
}

// readUnit returns a setting of a role's unit, with the paths of its server.
func (s *Servers) readUnit(role, key string) string {
	t := s.org.t
	unit := fixture.File(t, fixture.Root(t), "node/deploy/package", unitNames[role]+"@.service")
	value := regexp.MustCompile(`(?m)^` + key + `=(.*)$`).FindSubmatch(unit)[1]
	return strings.NewReplacer("%i", s.organisationName(), "/usr/bin/", "",
		"/var/lib/", s.roots[role]+"/var/lib/", "/etc/", s.roots[role]+"/etc/",
		"/var/tmp", s.roots[role], "${BACKUP_PLACE}", s.BackupPlace).Replace(string(value))
}

// organisationName is that of the card, which a folder such as new-bob need not have.
func (s *Servers) organisationName() string { return strings.TrimPrefix(s.org.Name, "new-") }

// Dir returns the working folder of a role.
func (s *Servers) Dir(role string) string { return s.readUnit(role, "WorkingDirectory") }

// process returns where the organisation has the process of a role.
func (s *Servers) process(role string) **Process {
	return map[string]**Process{
		"node": &s.org.Node, "follower": &s.org.Follower, "backup": new(*Process),
	}[role]
}

// Start starts the node or the follower.
func (s *Servers) Start(role string) {
	*s.process(role) = s.machine(s.Dir(role)).Start(s.readUnit(role, "ExecStart"))
}

// Stop stops the role in good order, if it runs.
func (s *Servers) Stop(role string) {
	if p := *s.process(role); p != nil && !p.HasExited() {
		p.Signal(os.Interrupt)
		p.WaitExit()
	}
}

// RunBackup runs the backup job once.
func (s *Servers) RunBackup() fixture.CommandResult {
	s.org.t.Helper()
	return s.machine(s.Dir("backup")).Run(s.readUnit("backup", "ExecStart"))
}

// LoseDisk stops a role, and removes its working folder.
func (s *Servers) LoseDisk(role string) {
	s.Stop(role)
	fixture.Check(s.org.t, os.RemoveAll(s.Dir(role)))
}
