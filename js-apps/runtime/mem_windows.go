package runtime

import "golang.org/x/sys/windows"

func mapMemory(n int) (memoryMapping, error) {
	base, err := windows.VirtualAlloc(0, uintptr(n), windows.MEM_RESERVE|windows.MEM_COMMIT,
		windows.PAGE_READWRITE)
	if err != nil {
		return memoryMapping{}, err
	}
	return memoryMapping{mem: bytesAt(base, n), base: base}, nil
}

func (m memoryMapping) unmap() {
	if m.mem != nil {
		// It fails only for an address that was not mapped.
		_ = windows.VirtualFree(m.base, 0, windows.MEM_RELEASE)
	}
}

// denyAccess makes every access to the memory a fault.
func (m memoryMapping) denyAccess() {
	if m.mem != nil {
		var before uint32
		// It fails only for an address that was not mapped.
		_ = windows.VirtualProtect(m.base, uintptr(len(m.mem)), windows.PAGE_NOACCESS, &before)
	}
}
