//go:build !linux

package run

// discardCrashReports does nothing, because all real platforms run Linux.
func discardCrashReports() error { return nil }
