package dcap

import "slices"

// Status is Intel's rating of a platform.
type Status string

// The ratings. Intel explains them in the description of TCB info.
const (
	UpToDate             Status = "UpToDate"
	HardeningNeeded      Status = "SWHardeningNeeded" // the code itself must work around a flaw
	ConfigurationNeeded  Status = "ConfigurationNeeded"
	ConfigurationAndCode Status = "ConfigurationAndSWHardeningNeeded"
	OutOfDate            Status = "OutOfDate"
	OutOfDateAndConfig   Status = "OutOfDateConfigurationNeeded"
	Revoked              Status = "Revoked"
)

// Statuses lists them, the best first.
var Statuses = []Status{
	UpToDate, HardeningNeeded, ConfigurationNeeded, ConfigurationAndCode, OutOfDate,
	OutOfDateAndConfig, Revoked,
}

// AcceptableStatuses returns the statuses of platforms with flaws that a policy may accept.
func AcceptableStatuses() []Status { return slices.Clone(Statuses[1 : len(Statuses)-1]) }

// Old reports whether newer versions exist that fix flaws of the platform.
func (s Status) Old() bool {
	return s == OutOfDate || s == OutOfDateAndConfig || s == Revoked
}

// Level is a rating with the security advisories that are its reason.
type Level struct {
	Status     Status   `json:"tcbStatus"`
	Advisories []string `json:"advisoryIDs"`
}

// Combine returns the combined level of a platform with level l and one of its parts: an outdated
// quoting enclave or TDX module makes the platform outdated (Intel's QVL does the same).
func (l Level) Combine(part Level) Level {
	out := Level{Status: l.Status, Advisories: slices.Concat(l.Advisories, part.Advisories)}
	slices.Sort(out.Advisories)
	out.Advisories = slices.Compact(out.Advisories)
	switch {
	case part.Status == UpToDate || l.Status == Revoked:
	case part.Status != OutOfDate || !slices.Contains(Statuses, l.Status):
		out.Status = Revoked // any other status of the part, or an unknown one of the platform
	case l.Status == ConfigurationNeeded || l.Status == ConfigurationAndCode ||
		l.Status == OutOfDateAndConfig:
		out.Status = OutOfDateAndConfig
	default:
		out.Status = OutOfDate
	}
	return out
}

// svnLevel is a level of an enclave or a TDX module, which have a single version number.
type svnLevel struct {
	TCB struct {
		SVN uint16 `json:"isvsvn"`
	} `json:"tcb"`
	Level
}

// findSVNLevel returns the first, and so the highest, level that a version reaches.
func findSVNLevel(levels []svnLevel, svn uint16) (Level, bool) {
	for _, l := range levels {
		if svn >= l.TCB.SVN {
			return l.Level, true
		}
	}
	return Level{}, false
}
