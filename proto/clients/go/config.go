package conclave

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
)

// maxFileSize limits certificate, key and token files.
const maxFileSize = 1 << 20

// config holds the settings from the environment. It has exactly one kind of credential.
type config struct {
	endpoints   []string
	region      string
	tls         tlsFiles
	accessKey   *accessKey
	webIdentity *webIdentity
}

func readConfig(getenv func(string) string) (*config, error) {
	if err := require(getenv, "CONCLAVE_ENDPOINTS", "CONCLAVE_CA"); err != nil {
		return nil, err
	}
	endpoints, err := parseEndpoints(getenv("CONCLAVE_ENDPOINTS"))
	if err != nil {
		return nil, err
	}
	region := "AWS_REGION"
	if getenv(region) == "" {
		region = "AWS_DEFAULT_REGION"
	}
	c := &config{endpoints: endpoints, region: getenv(region), tls: tlsFiles{ca: getenv("CONCLAVE_CA")}}
	if err := checkHeaderValues(getenv, region); err != nil {
		return nil, err
	}
	if err := c.readCredential(getenv); err != nil {
		return nil, err
	}
	if _, err := c.tls.load(); err != nil {
		return nil, err
	}
	return c, nil
}

// readCredential fails if a credential is incomplete. Falling back to the next kind would change the caller's identity.
func (c *config) readCredential(getenv func(string) string) error {
	switch {
	case getenv("CONCLAVE_CERT") != "" || getenv("CONCLAVE_KEY") != "":
		c.tls.cert, c.tls.key = getenv("CONCLAVE_CERT"), getenv("CONCLAVE_KEY")
		return require(getenv, "CONCLAVE_CERT", "CONCLAVE_KEY")
	case getenv("AWS_ACCESS_KEY_ID") != "" || getenv("AWS_SECRET_ACCESS_KEY") != "":
		c.accessKey = newAccessKey(getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SESSION_TOKEN"))
		if err := require(getenv, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"); err != nil {
			return err
		}
		return checkHeaderValues(getenv, "AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN")
	case getenv("AWS_ROLE_ARN") != "" || getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		c.webIdentity = &webIdentity{
			roleARN:     getenv("AWS_ROLE_ARN"),
			sessionName: getenv("AWS_ROLE_SESSION_NAME"),
			tokenFile:   getenv("AWS_WEB_IDENTITY_TOKEN_FILE"),
		}
		if err := require(getenv, "AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"); err != nil {
			return err
		}
		_, err := c.webIdentity.request()
		return err
	default:
		return errors.New("no credentials: set CONCLAVE_CERT and CONCLAVE_KEY, AWS_ACCESS_KEY_ID and " +
			"AWS_SECRET_ACCESS_KEY, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE")
	}
}

func require(getenv func(string) string, names ...string) error {
	for _, name := range names {
		if getenv(name) == "" {
			return fmt.Errorf("%s is not set", name)
		}
	}
	return nil
}

// checkHeaderValues rejects values that cannot be sent as metadata. The error that gRPC reports for one may quote it.
func checkHeaderValues(getenv func(string) string, names ...string) error {
	for _, name := range names {
		if strings.IndexFunc(getenv(name), func(r rune) bool { return r <= ' ' || r > '~' }) >= 0 {
			return fmt.Errorf("%s contains a space, a line break or a non-ASCII character", name)
		}
	}
	return nil
}

func parseEndpoints(list string) ([]string, error) {
	var endpoints []string
	for _, endpoint := range strings.Split(list, ",") {
		if endpoint = strings.TrimSpace(endpoint); endpoint == "" {
			continue
		}
		host, port, splitErr := net.SplitHostPort(endpoint)
		if _, err := strconv.ParseUint(port, 10, 16); splitErr != nil || err != nil || host == "" {
			return nil, fmt.Errorf("CONCLAVE_ENDPOINTS contains %q, which is not in the form host:port", redactSetting(endpoint))
		}
		endpoints = append(endpoints, endpoint)
	}
	if len(endpoints) == 0 {
		return nil, errors.New("CONCLAVE_ENDPOINTS lists no node")
	}
	return endpoints, nil
}

// readFile reads the file at path, which the environment variable names.
func readFile(variable, path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		if isConfidential(path) {
			// The error would quote a key or a token.
			return nil, fmt.Errorf("%s must be the path of a file, not its contents: %w", variable, errors.Unwrap(err))
		}
		return nil, fmt.Errorf("cannot read %s: %w", variable, err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", variable, err)
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("cannot read %s: %s is larger than 1 MiB", variable, path)
	}
	return data, nil
}
