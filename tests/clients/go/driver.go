// Drives the Go library for the scenario suite. tests/it/clients/libraries/driver.rs defines the protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"sync"

	"conclave.invalid/conclave"
)

type driver struct {
	client   *conclave.Client
	cached   map[string]*conclave.Cached
	notified sync.Map
}

func text(secret *conclave.Secret, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return secret.Text()
}

func (d *driver) perform(ctx context.Context, operation, name string) (string, error) {
	switch operation {
	case "get":
		return text(d.client.Get(ctx, name))
	case "cache":
		cached, err := d.client.Cached(ctx, name)
		if err != nil {
			return "", err
		}
		d.cached[name] = cached
		d.notified.Store(name, "")
		go d.recordChanges(name, cached)
	case "notified":
		value, _ := d.notified.Load(name)
		return value.(string), nil
	case "refresh":
		return text(d.cached[name].Refresh(ctx))
	}
	return text(d.cached[name].Current())
}

func (d *driver) recordChanges(name string, cached *conclave.Cached) {
	for range cached.Changed() {
		if value, err := text(cached.Current()); err == nil {
			d.notified.Store(name, value)
		}
	}
}

func main() {
	client, err := conclave.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	d := &driver{client: client, cached: map[string]*conclave.Cached{}}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var request struct{ Operation, Name string }
	for input.Decode(&request) == nil {
		value, err := d.perform(context.Background(), request.Operation, request.Name)
		response := map[string]string{"value": value}
		if err != nil {
			response = map[string]string{"message": err.Error()}
		}
		var failure *conclave.Error
		if errors.As(err, &failure) {
			response["code"], response["request_id"] = failure.Code, failure.RequestID
		}
		if err := output.Encode(response); err != nil {
			log.Fatal(err)
		}
	}
}
