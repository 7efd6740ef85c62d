// Command immudb writes to an immudb server like its own client with verification. The server
// proves every write, and this program checks the proof against the last known state. For each byte
// on one of its connections it writes once, and then answers with a byte.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/codenotary/immudb/pkg/api/schema"
	immudb "github.com/codenotary/immudb/pkg/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// database is made for the run: the default one accepts only 30 writes at once, and its settings
// cannot be changed.
const (
	database = "bench"
	writers  = 100
	user     = "immudb" // and its password, as a new server has them
)

func main() {
	server := flag.String("server", "", "address of the server")
	ca := flag.String("ca", "", "its certificate; none is without TLS")
	dir := flag.String("dir", "", "where clients keep the states they know")
	size := flag.Int("size", 256, "of a value")
	space := flag.Uint64("keys", 10_000, "how many keys there are")
	replicas := flag.String("replicas", "",
		"addresses of the server's replicas, with commas between")
	flag.Parse()
	if err := createDatabases(*server, *replicas, *ca, *dir); err != nil {
		log.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ln.Addr())
	value := bytes.Repeat([]byte("v"), *size)
	for n := uint64(0); ; n++ {
		conn, err := ln.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			defer conn.Close()
			if err := serveClient(conn, *server, *ca, filepath.Join(*dir, fmt.Sprint(n)),
				func(i uint64) []byte {
					return binary.BigEndian.AppendUint64(nil, (n*7919+i)%*space)
				}, value); err != nil {
				log.Print(err)
			}
		}()
	}
}

// createDatabases makes the database, also on replicas.
func createDatabases(server, replicas, ca, dir string) error {
	host, port, err := net.SplitHostPort(server)
	if err != nil {
		return err
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return err
	}
	alone := &schema.DatabaseNullableSettings{
		MaxConcurrency: &schema.NullableUint32{Value: writers},
	}
	if replicas == "" {
		return createAt(server, ca, filepath.Join(dir, "first"), alone)
	}
	yes := &schema.NullableBool{Value: true}
	primary := &schema.DatabaseNullableSettings{MaxConcurrency: alone.MaxConcurrency,
		ReplicationSettings: &schema.ReplicationNullableSettings{
			SyncReplication: yes, SyncAcks: &schema.NullableUint32{Value: 1},
		}}
	if err := createAt(server, ca, filepath.Join(dir, "first"), primary); err != nil {
		return err
	}
	text := func(s string) *schema.NullableString { return &schema.NullableString{Value: s} }
	for i, address := range strings.Split(replicas, ",") {
		replica := &schema.DatabaseNullableSettings{MaxConcurrency: alone.MaxConcurrency,
			ReplicationSettings: &schema.ReplicationNullableSettings{
				Replica: yes, SyncReplication: yes, PrimaryDatabase: text(database),
				PrimaryHost: text(host), PrimaryPort: &schema.NullableUint32{Value: uint32(number)},
				PrimaryUsername: text(user), PrimaryPassword: text(user),
			}}
		if err := createAt(address, ca, filepath.Join(dir, fmt.Sprint("replica", i)),
			replica); err != nil {
			return err
		}
	}
	return nil
}

func createAt(server, ca, dir string, settings *schema.DatabaseNullableSettings) error {
	client, err := openSession(server, ca, dir, "defaultdb")
	if err != nil {
		return err
	}
	defer client.CloseSession(context.Background())
	_, err = client.CreateDatabaseV2(context.Background(), database, settings)
	return err
}

// serveClient handles one client.
func serveClient(conn net.Conn, server, ca, dir string, key func(uint64) []byte,
	value []byte) error {
	client, err := openSession(server, ca, dir, database)
	if err != nil {
		return err
	}
	defer client.CloseSession(context.Background())
	one := make([]byte, 1)
	for i := uint64(0); ; i++ {
		if _, err := conn.Read(one); err != nil {
			return nil // the caller has hung up
		}
		if _, err := client.VerifiedSet(context.Background(), key(i), value); err != nil {
			return err
		}
		if _, err := conn.Write(one); err != nil {
			return nil
		}
	}
}

func openSession(server, ca, dir, database string) (immudb.ImmuClient, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	host, port, err := net.SplitHostPort(server)
	if err != nil {
		return nil, err
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	safe := insecure.NewCredentials()
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(pem)
		safe = credentials.NewTLS(&tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13})
	}
	client := immudb.NewClient().WithOptions(immudb.DefaultOptions().
		WithAddress(host).WithPort(number).WithDir(dir).
		WithDialOptions([]grpc.DialOption{grpc.WithTransportCredentials(safe)}))
	return client, client.OpenSession(context.Background(), []byte(user), []byte(user), database)
}
