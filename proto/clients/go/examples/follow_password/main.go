// Example service that picks up rotations of its PostgreSQL password without downtime. It queries the database ten
// times per second, and appends each outcome to the file STATUS.
//
//	go mod tidy && go run . SECRET STATUS
package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"conclave.invalid/conclave"
	"github.com/lib/pq"
)

// connector opens each database connection with the current password.
type connector struct {
	login *conclave.Cached
}

func (connector) Driver() driver.Driver { return pq.Driver{} }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	secret, err := c.login.Current()
	if err != nil {
		return nil, err
	}
	if conn, err := connect(ctx, secret); err == nil {
		return conn, nil
	}
	// The password may have changed a moment ago.
	if secret, err = c.login.Refresh(ctx); err != nil {
		return nil, err
	}
	return connect(ctx, secret)
}

func connect(ctx context.Context, secret *conclave.Secret) (driver.Conn, error) {
	login := struct {
		Host, Username, Password, DBName string
		Port                             json.Number
	}{DBName: "postgres", Port: "5432"}
	if err := secret.JSON(&login); err != nil {
		return nil, err
	}
	// Avoid the URL form: its parse errors include the password.
	quoted := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
	connector, err := pq.NewConnector(fmt.Sprintf("host='%s' port='%s' user='%s' password='%s' dbname='%s'",
		quoted(login.Host), login.Port, quoted(login.Username), quoted(login.Password), quoted(login.DBName)))
	if err != nil {
		return nil, err
	}
	return connector.Connect(ctx)
}

func run(ctx context.Context, name, statusFile string) error {
	client, err := conclave.FromEnv()
	if err != nil {
		return err
	}
	defer client.Close()
	login, err := client.Cached(ctx, name)
	if err != nil {
		return err
	}
	status, err := os.OpenFile(statusFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer status.Close()

	db := sql.OpenDB(connector{login})
	defer db.Close()
	for {
		if _, err := db.Exec("SELECT 1"); err != nil {
			fmt.Fprintf(status, "error: %v\n", err)
		} else {
			fmt.Fprintln(status, "ok")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-login.Changed():
			// Close the idle connections, which belong to the previous login.
			db.SetMaxIdleConns(0)
			db.SetMaxIdleConns(2)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: follow_password SECRET STATUS")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}
