// tables.go offers tables of ACPI and SMBIOS.

package tamper

import "slices"

const (
	tablesFile     = "opt/tables"
	tableHeadBytes = 36
)

// acpiArgs replaces QEMU's tables, since a kernel takes only the first list of processors.
func (w *workspace) acpiArgs() []string {
	tables, script := encodeACPI()
	return []string{
		"-machine", "acpi=off",
		"-fw_cfg", "name=" + tablesFile + ",file=" + w.offer("acpi-tables", tables),
		"-fw_cfg", "name=etc/table-loader,file=" + w.offer("acpi-loader", script),
	}
}

// smbiosArgs offers a string that systemd's stub adds to the kernel's command line. A kernel that
// gets a console in this way prints the name of the product.
func smbiosArgs() []string {
	return []string{
		"-smbios", "type=11,value=io.systemd.stub.kernel-cmdline-extra=earlyprintk=ttyS0",
		"-smbios", "type=1,product=" + markerPrefix + "smbios",
	}
}

// encodeACPI returns the tables, and the script by which a firmware places them.
func encodeACPI() (tables, script []byte) {
	const fadtBytes, dsdtField = 276, 40
	l := newLinker()
	dsdt := l.addTable(encodeTable("DSDT", markerAML()))
	madt := l.addTable(encodeTable("APIC", processorsWithMailbox()))
	fixed := encodeTable("FACP", make([]byte, fadtBytes-tableHeadBytes))
	copy(fixed[dsdtField:], word(dsdt))
	fadt := l.addTable(fixed, dsdtField)
	rsdt := l.addTable(encodeTable("RSDT", append(word(fadt), word(madt)...)),
		tableHeadBytes, tableHeadBytes+4)
	const checksumField, rsdtField = 8, 16
	l.add(append(padded(rsdtField, []byte("RSD PTR ")), word(rsdt)...), checksumField, rsdtField)
	return l.file, l.script
}

func encodeTable(name string, body []byte) []byte {
	const revision = 6
	head := padded(tableHeadBytes, []byte(name), word(tableHeadBytes+len(body)),
		[]byte{revision, 0}, []byte("TAMPER"))
	return append(head, body...)
}

// markerAML prints its line as soon as an interpreter loads it.
func markerAML() []byte {
	aml := []byte("" +
		"\x5b\x80UART\x01\x0b\xf8\x03\x01" + // OperationRegion (UART, SystemIO, 0x3f8, 1)
		"\x5b\x81\x0bUART\x01DATA\x08") // Field (UART, ByteAcc) { DATA, 8 }
	for _, c := range []byte(markerLine("acpi")) {
		aml = append(aml, 0x70, 0x0a, c, 'D', 'A', 'T', 'A') // Store (c, DATA)
	}
	return aml
}

// processorsWithMailbox shows the use of the tables also where the interpreter is off. It names a
// mailbox for waking a second processor, at which none listens. A kernel that obeys it hangs.
func processorsWithMailbox() []byte {
	const localAPIC, ioAPIC, mailbox = 0xfee00000, 0xfec00000, 0x8000
	return slices.Concat(le.AppendUint32(nil, localAPIC), word(1),
		[]byte{0, 8, 0, 0, 1, 0, 0, 0}, []byte{0, 8, 1, 1, 1, 0, 0, 0}, // two processors
		padded(12, le.AppendUint32([]byte{1, 12, 0, 0}, ioAPIC)),
		padded(10, []byte{2, 10, 0, 0, 2}), // the timer is at its pin 2
		padded(16, padded(8, []byte{0x10, 16}), word(mailbox)))
}

// linker collects a file of tables, and the commands that fill in their pointers and checksums
// (QEMU's bios-linker-loader.c).
type linker struct{ file, script []byte }

const (
	commandAllocate, commandPointer, commandChecksum = 1, 2, 3

	commandBytes, fileNameBytes, tableAlignment = 128, 56, 16
)

func newLinker() *linker {
	const biosSegment = 2
	l := &linker{}
	l.command(commandAllocate, word(tableAlignment), []byte{biosSegment})
	return l
}

func (l *linker) command(kind int, operands ...[]byte) {
	name := padded(fileNameBytes, []byte(tablesFile))
	command := padded(commandBytes, word(kind), name, slices.Concat(operands...))
	l.script = append(l.script, command...)
}

func (l *linker) addTable(table []byte, pointerFields ...int) int {
	const checksumField = 9
	return l.add(table, checksumField, pointerFields...)
}

// add adds a structure whose pointers are offsets in the file, and returns its own offset.
func (l *linker) add(structure []byte, checksumField int, pointerFields ...int) int {
	const pointerBytes = 4
	at, target := len(l.file), padded(fileNameBytes, []byte(tablesFile))
	for _, field := range pointerFields {
		l.command(commandPointer, target, word(at+field), []byte{pointerBytes})
	}
	l.command(commandChecksum, word(at+checksumField), word(at), word(len(structure)))
	size := (len(structure) + tableAlignment - 1) / tableAlignment * tableAlignment
	l.file = append(l.file, padded(size, structure)...)
	return at
}
