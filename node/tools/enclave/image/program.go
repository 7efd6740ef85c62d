package image

import (
	"bytes"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"slices"
	"strings"
)

// The last setting of a program names its JavaScript engine, unless that has the wide form.
const plainEngine, maskedEngine = "ENGINE=plain", "ENGINE=masked"

// describeProgram returns the compiler of a program and the settings of its build. It refuses a
// program that the kernel could not start in an image.
func describeProgram(program []byte) (compiler, settings string, err error) {
	const advice = ": build it with CGO_ENABLED=0 GOOS=linux GOARCH=amd64"
	f, err := elf.NewFile(bytes.NewReader(program))
	if err != nil || f.Machine != elf.EM_X86_64 {
		return "", "", errors.New("the program is not one for Linux on x86-64" + advice)
	}
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return "", "", errors.New("the program needs libraries, and an image has none" + advice)
	}
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		return "", "", errors.New("the program is not written in Go, so it is not a node")
	}
	var words []string
	for _, s := range info.Settings {
		words = append(words, s.Key+"="+s.Value)
	}
	for _, m := range info.Deps {
		if m.Path == "modernc.org/libquickjs" && m.Replace == nil {
			words = append(words, plainEngine)
		} else if m.Path == "modernc.org/libquickjs" && strings.HasSuffix(m.Replace.Path, "-masked") {
			words = append(words, maskedEngine)
		}
	}
	return info.GoVersion, strings.Join(words, " "), nil
}

// CheckNodeOnly checks that a program can be a machine's first process, and has no tools. It goes
// by the names of functions, which also a stripped program has. It demands the masked engine,
// since every fault of the processor ends a machine's node.
func CheckNodeOnly(program []byte) error {
	has := func(pkg string) bool { return bytes.Contains(program, []byte("\x00concordat/"+pkg+".")) }
	switch {
	case has("node/tools/cli"):
		return errors.New("the program has the tools of the command line: take concordat-node, or build your application with -tags nodeonly")
	case !has("node/host/machine"):
		return errors.New("the program cannot be a machine's first process: take concordat-node, or an application that is built with this version")
	}
	if _, settings, _ := describeProgram(program); !strings.HasSuffix(settings, maskedEngine) {
		return errors.New("the program lacks the masked JavaScript engine, so a script could end the node: build it with `make machine-image`")
	}
	return nil
}
