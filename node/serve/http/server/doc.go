// Package server serves HTTP to clients: HTTP/1.1 with its own loop over crypto/tls, and HTTP/2
// with net/http for interfaces that ask for it.
//
// # Why not net/http or fasthttp for HTTP/1.1
//
// CCF clients and tools depend on details that neither library can produce. Header names are sent
// in lower case, and date, server and connection are never sent. Of a repeated request header only
// the first counts. A malformed request is answered with the name of the parser error and its byte
// offset, followed by the bytes read. Header names, values and their number have separate limits,
// each with its own response, and these limits apply before routing. A request line without a
// version is accepted, and keeps the connection open. A session over the soft cap is answered
// before it has sent anything. Work-arounds for all of that inside another server would need more
// code than the loop here. The loop also takes half the CPU time of net/http for a request
// (BenchmarkEchoTLS measures both in one run).
//
// "connection: close", and HTTP/1.0 without keep-alive, end the connection after the response.
//
// # Goroutines
//
// Server.Serve runs one accept loop per listener in its caller's goroutine and starts one goroutine
// per connection, which reads, parses, runs the handler and writes. The idle timer is the
// connection's read deadline. Server.Close closes listeners and connections and waits for all of
// them. x/net/http2 serves HTTP/2 connections in the same goroutine, and starts others for streams.
//
// # Trust
//
// All input of a connection is hostile: it is bounded before it is kept. Client certificates are
// requested, never verified: the authentication policies above this package compare their digest
// with those that governance registered.
package server
