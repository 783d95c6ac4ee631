// Exits 0 if Go's TLS library accepts a server. Usage: handshake ADDRESS CA_FILE
package main

import (
	"crypto/tls"
	"crypto/x509"
	"log"
	"os"
)

func main() {
	bundle, err := os.ReadFile(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(bundle)
	connection, err := tls.Dial("tcp", os.Args[1], &tls.Config{RootCAs: roots})
	if err != nil {
		log.Fatal(err)
	}
	connection.Close()
}
