package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const streamRuns = 5

// transfer sends data from the first namespace to the second, each on its node.
func (l *lab) transfer(ctx context.Context, nodes, pair [2]string, size int) (streamResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server := l.command(ctx, nodes[0], "serve", "-netns", pair[0], "-bytes", strconv.Itoa(size))
	server.WaitDelay = 5 * time.Second
	stdout, err := server.StdoutPipe()
	if err != nil {
		return streamResult{}, err
	}
	if err := server.Start(); err != nil {
		return streamResult{}, err
	}
	defer server.Wait()
	defer cancel()
	addr, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		return streamResult{}, fmt.Errorf("the server on %s did not start: %w", nodes[0], err)
	}
	text, err := l.helper(ctx, nodes[1], "pull", "-netns", pair[1], "-from", strings.TrimSpace(addr))
	if err != nil {
		return streamResult{}, err
	}
	var r streamResult
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return streamResult{}, err
	}
	if r.Bytes != int64(size) {
		return r, fmt.Errorf("%d bytes arrived instead of %d", r.Bytes, size)
	}
	return r, nil
}
