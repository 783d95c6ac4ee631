// Reads with the Go library for the fault scenarios. tests/it/clients/libraries/scenarios/reader.rs runs it.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"conclave.invalid/conclave"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func reportChanges(number int, cached *conclave.Cached) {
	for {
		if secret, err := cached.Current(); err == nil {
			fmt.Println("changed", number, must(secret.Text()))
		}
		<-cached.Changed()
	}
}

func read(client *conclave.Client, id int, name string) {
	if _, err := client.Get(context.Background(), name); err != nil {
		fmt.Printf("failed %d %q\n", id, err)
	} else {
		fmt.Println("succeeded", id)
	}
}

func main() {
	clients := make([]*conclave.Client, must(strconv.Atoi(os.Args[1])))
	for number := range clients {
		clients[number] = must(conclave.FromEnv())
		go reportChanges(number, must(clients[number].Cached(context.Background(), os.Args[2])))
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var id, number int
		var name string
		must(fmt.Sscan(lines.Text(), &id, &number, &name))
		go read(clients[number], id, name)
	}
}
