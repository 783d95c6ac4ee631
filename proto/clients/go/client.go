// Package conclave reads secrets from a Conclave cluster and keeps them current.
//
//	client, err := conclave.FromEnv()
//	db, err := client.Cached(ctx, "prod/db")
//	secret, err := db.Current()
//
// A client fails over between nodes and renews its credentials. For any operation other than reading, use
// [Client.Secrets].
package conclave

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"conclave.invalid/conclave/secretsv1"
)

const (
	getSecretValue = "/conclave.secrets.v1.Secrets/GetSecretValue"
	watchSecrets   = "/conclave.secrets.v1.Secrets/WatchSecrets"
)

// Client is a connection to a cluster. It is safe for concurrent use, and a program needs only one.
type Client struct {
	nodes []*node
	// preferred is the index of the node that calls try first.
	preferred atomic.Int32
	region    string
	keys      keySource
	timing    timing
	created   time.Time
	hedges    hedgeBudget
	limit     callLimit
	watches   watchGroups

	// lifetime ends when the client is closed.
	lifetime context.Context
	cancel   context.CancelFunc
}

// FromEnv creates a client from environment variables. It does not wait for a connection.
//
// CONCLAVE_ENDPOINTS lists the nodes as comma-separated host:port pairs, and CONCLAVE_CA names the file with the
// cluster's CA certificate. AWS_REGION, or else AWS_DEFAULT_REGION, selects a region other than the cluster's first.
// The client uses the first of these credentials that is set:
//
//   - A client certificate: CONCLAVE_CERT and CONCLAVE_KEY. The files are read again for each connection.
//   - An access key: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, if it is temporary, AWS_SESSION_TOKEN.
//   - A web identity: AWS_ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE and, optionally, AWS_ROLE_SESSION_NAME. The session is
//     renewed at a random time before half its lifetime has passed, with the token that is then in the file.
func FromEnv() (*Client, error) {
	return newClient(os.Getenv, defaultTiming)
}

func newClient(getenv func(string) string, timing timing) (*Client, error) {
	config, err := readConfig(getenv)
	if err != nil {
		return nil, fmt.Errorf("conclave: %w", err)
	}
	c := &Client{region: config.region, keys: fixedKey{config.accessKey}, timing: timing, created: time.Now()}
	c.hedges = newHedgeBudget()
	c.lifetime, c.cancel = context.WithCancel(context.Background())
	c.watches.all = map[*watchGroup]bool{}
	c.watches.reportInterval = timing.report
	if config.webIdentity != nil {
		c.keys = newSessions(c, *config.webIdentity)
	}
	userAgent := newUserAgent()
	for _, address := range config.endpoints {
		node, err := dial(address, userAgent, config.tls)
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("conclave: cannot use the endpoint %s: %w", address, err)
		}
		c.nodes = append(c.nodes, node)
	}
	c.preferred.Store(int32(randomBelow(int64(len(c.nodes)))))
	return c, nil
}

// Get reads the current version of the secret with this name or ARN. It tries other nodes for up to 15 seconds, or
// until ctx ends. It can fail earlier while nodes throttle the client.
func (c *Client) Get(ctx context.Context, name string) (*Secret, error) {
	return c.get(ctx, name, nil)
}

// get reads the version with a label, or the current one if label is nil.
func (c *Client) get(ctx context.Context, name string, label *string) (*Secret, error) {
	request, err := proto.Marshal(&secretsv1.GetSecretValueRequest{SecretId: name, VersionStage: label})
	if err != nil {
		return nil, fmt.Errorf("conclave: invalid secret name %q: %w", redactSetting(name), err)
	}
	response := new(secretsv1.GetSecretValueResponse)
	if err := c.read(ctx, c.keys, getSecretValue, request, response); err != nil {
		return nil, err
	}
	return newSecret(response)
}

// Secrets returns a stub for the whole secrets API, which adds the client's credentials and region to each call.
//
// The stub never retries a call, sets no deadline, and returns plain gRPC status errors. After a node has failed, the
// next call goes to another one. Do not log its messages: unlike a [Secret], they print the values that they contain.
func (c *Client) Secrets() secretsv1.SecretsClient {
	return secretsv1.NewSecretsClient(rawConn{c})
}

// Close closes the client's connections and every [Cached] that it has created. It may be called more than once.
func (c *Client) Close() error {
	c.cancel()
	var first error
	for _, node := range c.nodes {
		if err := node.close(); first == nil {
			first = err
		}
	}
	return first
}
