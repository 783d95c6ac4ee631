// Example service that picks up rotations of its PostgreSQL password without downtime.
//
//	go install google.golang.org/protobuf/cmd/protoc-gen-go@latest
//	go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@latest
//	mkdir follow && cp proto/clients/go/follow_password.go follow
//	protoc -Iproto --go_out=follow --go_opt=module=conclave --go-grpc_out=follow --go-grpc_opt=module=conclave \
//	    proto/conclave/secrets/v1/secrets.proto
//	cd follow && go mod init conclave && go mod tidy && go run . SECRET STATUS
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	secretsv1 "conclave/secrets/v1"

	_ "github.com/lib/pq"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// Idle timeout before failing over to the next node. A healthy node reports progress every 10 seconds.
const silence = 30 * time.Second

// follow calls use with each new value of a secret. If no node is reachable, the last value stays in use.
func follow(name string, use func(value string) error) {
	nodes := strings.Split(os.Getenv("CONCLAVE_ENDPOINTS"), ",")
	request := &secretsv1.WatchSecretsRequest{SecretIds: []string{name}, IncludeValues: true}
	for turn := 0; ; turn++ {
		node := nodes[turn%len(nodes)]
		log.Printf("%s: %v", node, watch(node, request, use))
		time.Sleep(500 * time.Millisecond)
	}
}

func watch(node string, request *secretsv1.WatchSecretsRequest, use func(value string) error) error {
	config, err := identity()
	if err != nil {
		return err
	}
	conn, err := grpc.Dial(node, grpc.WithTransportCredentials(credentials.NewTLS(config)))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	idleTimer := time.AfterFunc(silence, cancel)
	defer idleTimer.Stop()
	stream, err := secretsv1.NewSecretsClient(conn).WatchSecrets(ctx, request)
	if err != nil {
		return err
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		idleTimer.Reset(silence)
		if value := response.GetChanged().GetValue(); value != nil {
			if err := use(value.GetSecretString()); err != nil {
				return err
			}
		}
		// The next stream resumes from here, so a value that could not be applied is delivered again.
		request.AfterIndex = &response.Index
		if len(response.History) > 0 {
			request.History = response.History
		}
	}
}

// identity reloads the TLS files for each connection to pick up renewed certificates. A node closes the connection
// when the client certificate expires.
func identity() (*tls.Config, error) {
	ca, err := os.ReadFile(os.Getenv("CONCLAVE_CA"))
	if err != nil {
		return nil, err
	}
	own, err := tls.LoadX509KeyPair(os.Getenv("CONCLAVE_CERT"), os.Getenv("CONCLAVE_KEY"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}}, nil
}

// database is a connection pool that uses the latest password. The old pool stays in use until the new password works.
type database struct {
	mutex sync.RWMutex
	pool  *sql.DB
}

func (database *database) use(value string) error {
	secret := struct {
		Host, Username, Password, DBName string
		Port                             json.Number
	}{DBName: "postgres", Port: "5432"}
	if err := json.Unmarshal([]byte(value), &secret); err != nil {
		return err
	}
	// Avoid the URL form: its parse errors include the password.
	quoted := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
	login := fmt.Sprintf("host='%s' port='%s' user='%s' password='%s' dbname='%s'",
		quoted(secret.Host), secret.Port, quoted(secret.Username), quoted(secret.Password), quoted(secret.DBName))
	pool, err := sql.Open("postgres", login)
	if err != nil {
		return err
	}
	if err := pool.Ping(); err != nil {
		pool.Close()
		return err
	}
	database.mutex.Lock()
	defer database.mutex.Unlock()
	if database.pool != nil {
		database.pool.Close()
	}
	database.pool = pool
	return nil
}

func (database *database) exec(statement string) error {
	database.mutex.RLock()
	defer database.mutex.RUnlock()
	_, err := database.pool.Exec(statement)
	return err
}

func main() {
	name, status := os.Args[1], os.Args[2]
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	lines, err := os.OpenFile(status, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	db, connected := &database{}, make(chan struct{})
	var once sync.Once
	go follow(name, func(value string) error {
		err := db.use(value)
		if err == nil {
			once.Do(func() { close(connected) })
		}
		return err
	})
	select {
	case <-connected:
	case <-terminated:
		return
	}
	for {
		if err := db.exec("SELECT 1"); err != nil {
			fmt.Fprintf(lines, "error: %v\n", err)
		} else {
			fmt.Fprintln(lines, "ok")
		}
		select {
		case <-terminated:
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}
