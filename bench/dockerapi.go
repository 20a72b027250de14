package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/ops"
)

const listedServices, listRounds = 1000, 15

// dockerLists compares the lists of Docker's API with those of gRPC.
func dockerLists(ctx context.Context, l *lab, out io.Writer) error {
	if _, err := l.swarm(ctx, "network", "create", "-d", "overlay", "--subnet", "10.200.0.0/16", "listed"); err != nil {
		return err
	}
	text, err := l.helper(ctx, "n1", "lists")
	if err != nil {
		return err
	}
	var s struct{ GRPC, Read, Decoded sample }
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return err
	}
	table(out, row{"Docker's API against gRPC (goal: at most 2)", "x", ratios(s.Read, s.GRPC)},
		row{"the same, with the client's decoding of the JSON", "x", ratios(s.Decoded, s.GRPC)},
		row{"gRPC, as `service ls` and `service ps` read it", "s", s.GRPC}, row{"Docker's API", "s", s.Read})
	return nil
}

// timeLists creates services by Docker's API, each with a task that waits for a node. It prints the seconds of lists.
func timeLists(ctx context.Context, _ []string, out io.Writer) error {
	c, err := client.Dial(ctx, client.Config{Host: os.Getenv("SWARMNET_HOST")})
	if err != nil {
		return err
	}
	defer c.Close()
	ours := ops.Client{Dial: func(context.Context) (grpc.ClientConnInterface, error) { return c.Conn, nil }}
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", "/run/swarmnet/docker.sock")
	}
	docker := http.Client{Transport: &http.Transport{DialContext: dial}}
	ask := func(method, path, body string) ([]byte, error) {
		req, _ := http.NewRequestWithContext(ctx, method, "http://docker"+path, strings.NewReader(body))
		resp, err := docker.Do(req)
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode > http.StatusNoContent {
			err = fmt.Errorf("%s: %s", path, text)
		}
		return text, err
	}
	for i := range listedServices {
		_, err := ask("POST", "/services/create", fmt.Sprintf(`{"Name":"l%d","Labels":{"team":"a"},"TaskTemplate":{
			"ContainerSpec":{"Image":"localhost/app:%[1]d","Env":["MODE=live"]},"Networks":[{"Target":"listed"}],
			"Placement":{"Constraints":["node.labels.none==1"]}}}`, i))
		if err != nil {
			return err
		}
		defer ask("DELETE", fmt.Sprint("/services/l", i), "") //nolint:errcheck // the lab ends, too
	}
	var took struct{ GRPC, Read, Decoded sample }
	for len(took.GRPC) < listRounds {
		start := time.Now()
		_, err := ours.Services(ctx)
		tasks, err2 := ours.Tasks(ctx, ops.TaskSource{})
		between := time.Now()
		serviceText, err3 := ask("GET", "/services", "")
		taskText, err4 := ask("GET", "/tasks", "")
		read := time.Since(between)
		if err := errors.Join(err, err2, err3, err4, json.Unmarshal(serviceText, new([]swarm.Service)),
			json.Unmarshal(taskText, new([]swarm.Task))); err != nil {
			return err
		}
		if len(tasks) >= listedServices {
			took.GRPC, took.Read = append(took.GRPC, between.Sub(start).Seconds()), append(took.Read, read.Seconds())
			took.Decoded = append(took.Decoded, time.Since(between).Seconds())
		}
	}
	return json.NewEncoder(out).Encode(took)
}
