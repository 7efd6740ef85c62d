package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"debug/elf"
	"debug/gosym"
	"errors"
	"fmt"
	"io"
	"slices"
)

// computeHostData returns the host data of a virtual node under EGo. It reads from the program's
// file what device.LoadedProgram reads from memory.
func computeHostData(program string) (string, error) {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return "", err
	}
	f, err := elf.Open(program)
	if err != nil {
		return "", err
	}
	defer f.Close()
	code, err := readMachineCode(f)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	fmt.Fprint(h, info)
	_, err = io.Copy(h, code)
	return fmt.Sprintf("%x", h.Sum(nil)), err
}

// readMachineCode returns all functions in Go, without those in C that surround them.
func readMachineCode(f *elf.File) (io.Reader, error) {
	symbols, err := f.Symbols()
	if err != nil {
		return nil, err
	}
	start := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == "runtime.text" })
	text, lines := f.Section(".text"), f.Section(".gopclntab")
	if start < 0 || text == nil || lines == nil {
		return nil, errors.New("it has no table of Go's functions")
	}
	data, err := lines.Data()
	if err != nil {
		return nil, err
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(data, symbols[start].Value))
	if err != nil || len(table.Funcs) == 0 {
		return nil, errors.Join(errors.New("its table of Go's functions cannot be read"), err)
	}
	first, end := table.Funcs[0].Entry, table.Funcs[len(table.Funcs)-1].End
	return io.NewSectionReader(text, int64(first-text.Addr), int64(end-first)), nil
}
