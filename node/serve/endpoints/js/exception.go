package js

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"concordat/js-apps/api"
	"concordat/node/serve/http/frontend"
)

// This file finds the class and the line of an exception, for the log. A script can put any text
// into an error's name and stack. So they only choose among what the deployed code has.

var builtinErrors = []string{
	"AggregateError", "DOMException", "Error", "EvalError", "InternalError", "RangeError",
	"ReferenceError", "SyntaxError", "TypeError", "URIError",
}

// maxFrames bounds the lines of a stack that are looked up.
const maxFrames = 8

var (
	framePattern      = regexp.MustCompile(`(?m)^ +at (.*?) \((.+?)(?::(\d+):\d+)?\)$`)
	identifierPattern = regexp.MustCompile(`^[A-Za-z_$][\w$]*$`)
)

// stackFrame is a place in a deployed module.
type stackFrame struct {
	function string // not checked
	module   string
	source   []byte
	line     int // 0 if unknown
}

// locateFailure returns what the log may say of a failure. Without a stack it names the endpoint's
// module.
func locateFailure(f *api.Failure, module string, modules api.ModuleSource) *frontend.Exception {
	e := &frontend.Exception{Class: f.Kind(), Module: module}
	var frames []stackFrame
	if f.Details != nil && f.Details.Trace != nil {
		frames = parseStack(*f.Details.Trace, modules)
	}
	// The stack of an application's own error begins in the constructors of its class.
	own := slices.IndexFunc(frames, func(s stackFrame) bool {
		return s.function == f.Constructor && declaresClass(s.source, f.Constructor)
	})
	if !f.TimedOut && (own >= 0 || slices.Contains(builtinErrors, f.Constructor)) {
		e.Class = f.Constructor
	}
	for _, s := range frames[own+1:] {
		if s.line > 0 {
			e.Module, e.Line = s.module, s.line
			break
		}
	}
	return e
}

// parseStack returns the frames whose module is deployed and has such a line.
func parseStack(stack string, modules api.ModuleSource) (frames []stackFrame) {
	sources := map[string][]byte{}
	for _, match := range framePattern.FindAllStringSubmatch(stack, maxFrames) {
		module := "/" + strings.TrimPrefix(match[2], "/")
		source, known := sources[module]
		if !known {
			source, _ = modules.Module(module)
			sources[module] = source
		}
		line, _ := strconv.Atoi(match[3]) // 0 for none, the largest int for too many digits
		if len(source) > 0 && line <= bytes.Count(source, []byte("\n"))+1 {
			frames = append(frames, stackFrame{match[1], module, source, line})
		}
	}
	return frames
}

// declaresClass reports whether a module declares a subclass of this name, as people or bundlers
// write it.
func declaresClass(source []byte, name string) bool {
	return identifierPattern.MatchString(name) &&
		(bytes.Contains(source, []byte("class "+name+" extends ")) ||
			bytes.Contains(source, []byte(" "+name+" = class extends ")))
}
