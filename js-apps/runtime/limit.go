// limit.go shares the isolates of a process that can have only a few.

package runtime

import "concordat/js-apps/runtime/region"

// KeptForGovernance is the number of isolates that applications leave, so that members can vote.
const KeptForGovernance = 2

// HasRoomForApp reports whether an application may make another isolate.
func HasRoomForApp() bool {
	_, left := region.CountLeft()
	return left > KeptForGovernance
}

// AreScarce reports whether over a third of the applications' isolates is in use. None should then
// be kept for later calls.
func AreScarce() bool {
	open, left := region.CountLeft()
	return 2*open > left-KeptForGovernance
}

// CanStart reports whether the system gives memory for an isolate. After a refusal it asks again.
func CanStart() bool {
	if region.LacksMemory() {
		if i, err := New(); err == nil {
			i.Close()
		}
	}
	return !region.LacksMemory()
}
