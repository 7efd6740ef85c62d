package play

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"concordat/tests/compat/table"
)

type response struct {
	status int
	header http.Header
	body   []byte
}

// roundTrip sends the bytes of a request over a new connection.
func (n *nodeProcess) roundTrip(ctx context.Context, as, on, method string,
	request []byte) (*response, error) {
	if on == "" {
		on = "main"
	}
	// the test compares answers and need not trust them
	conf := &tls.Config{InsecureSkipVerify: true}
	if as != "" {
		cert, err := tls.LoadX509KeyPair(filepath.Join(n.dir, as+"_cert.pem"),
			filepath.Join(n.dir, as+"_privk.pem"))
		if err != nil {
			return nil, err
		}
		conf.Certificates = []tls.Certificate{cert}
	}
	conn, err := (&net.Dialer{Timeout: responseTimeout}).DialContext(ctx, "tcp", n.addresses[on])
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	if !n.plaintext[on] {
		conn = tls.Client(conn, conf)
	}
	_, sendErr := conn.Write(request) // it may have answered and closed before the end
	var raw bytes.Buffer
	a, err := http.ReadResponse(bufio.NewReader(io.TeeReader(conn, &raw)),
		&http.Request{Method: method})
	if err != nil {
		return nil, fmt.Errorf("no answer: %w", errors.Join(err, sendErr))
	}
	defer a.Body.Close()
	body, _ := io.ReadAll(a.Body) // a body that is shorter than announced counts as received
	header, err := parseRawHeader(&raw)
	return &response{a.StatusCode, header, body}, err
}

// parseRawHeader returns the header as received, since package net/http removes some fields.
func parseRawHeader(raw io.Reader) (http.Header, error) {
	r := textproto.NewReader(bufio.NewReader(raw))
	if _, err := r.ReadLine(); err != nil {
		return nil, err
	}
	h, err := r.ReadMIMEHeader()
	return http.Header(h), err
}

// encodeRequest returns the bytes of a step.
func (p *scenarioRunner) encodeRequest(s *table.Step) ([]byte, error) {
	if s.Raw != nil {
		return s.Raw.Content(), nil
	}
	body, err := p.encodeBody(s)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s %s HTTP/1.1\r\n", s.Method, p.expandPlaceholders(s.Target, false))
	length, chunked := false, false
	for _, h := range s.Headers {
		name, value := h[0], p.expandPlaceholders(h[1], false)
		switch strings.ToLower(name) {
		case "content-length":
			length = true
			if body != nil {
				value = strconv.Itoa(len(body))
			}
		case "transfer-encoding":
			length, chunked = true, value == "chunked"
		}
		fmt.Fprintf(&b, "%s: %s\r\n", name, value)
	}
	if body != nil && !length {
		fmt.Fprintf(&b, "content-length: %d\r\n", len(body))
	}
	b.WriteString("\r\n")
	if !chunked {
		b.Write(body)
		return b.Bytes(), nil
	}
	for len(body) > 0 {
		piece := body[:min(7, len(body))]
		fmt.Fprintf(&b, "%x\r\n%s\r\n", len(piece), piece)
		body = body[len(piece):]
	}
	b.WriteString("0\r\n\r\n")
	return b.Bytes(), nil
}

func (p *scenarioRunner) encodeBody(s *table.Step) ([]byte, error) {
	switch {
	case s.SameBodyAs != "":
		return p.sent[s.SameBodyAs], nil
	case s.Signed != nil:
		body, err := p.buildSign1(s.Signed)
		p.sent[s.ID] = body
		return body, err
	case s.Body == nil:
		return nil, nil
	case s.Body.Bytes != nil:
		return s.Body.Bytes, nil
	}
	return []byte(p.expandPlaceholders(string(s.Body.Content()), true)), nil
}

var placeholder = regexp.MustCompile(`\{\{([\w:.\-]+)\}\}`)

// expandPlaceholders replaces placeholders, with escapes inside JSON.
func (p *scenarioRunner) expandPlaceholders(text string, inJSON bool) string {
	return placeholder.ReplaceAllStringFunc(text, func(s string) string {
		v, ok := p.lookupBinding(strings.Trim(s, "{}"))
		if !ok {
			return s
		}
		if inJSON {
			b, _ := json.Marshal(v) // never fails for a string
			v = string(b[1 : len(b)-1])
		}
		return v
	})
}

// lookupBinding returns a bound value, or a part of a bound transaction id.
func (p *scenarioRunner) lookupBinding(name string) (string, bool) {
	part, of, ok := strings.Cut(name, ":")
	if !ok || part == "txid" {
		v, ok := p.bindings[name]
		return v, ok
	}
	view, text, ok := strings.Cut(p.bindings["txid:"+of], ".")
	seqno, err := strconv.Atoi(text)
	if !ok || err != nil {
		return "", false
	}
	switch part {
	case "view":
		return view, true
	case "seqno":
		return text, true
	case "next":
		return fmt.Sprintf("%s.%d", view, seqno+1), true
	}
	return "", false
}

// extractField returns a part of a response, "" if it is absent.
func (a *response) extractField(where string) string {
	if name, ok := strings.CutPrefix(where, "header:"); ok {
		name, part, _ := strings.Cut(name, "#")
		v := a.header.Get(name)
		if part == "path" {
			v = v[max(strings.Index(v, "/node/"), 0):]
		}
		return v
	}
	var v any
	if json.Unmarshal(a.body, &v) != nil {
		return ""
	}
	for name := range strings.SplitSeq(strings.TrimPrefix(where, "json:/"), "/") {
		switch x := v.(type) {
		case map[string]any:
			v = x[strings.NewReplacer("~1", "/", "~0", "~").Replace(name)]
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i >= len(x) {
				return ""
			}
			v = x[i]
		default:
			return ""
		}
	}
	text, _ := v.(string)
	return text
}
