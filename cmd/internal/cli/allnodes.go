package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/client/ops"
)

// coversCluster reports whether a command with the flag --cluster is about all nodes.
func (a *app) coversCluster(flag bool) (bool, error) {
	if flag && a.node != "" {
		return false, usagef("--cluster cannot be combined with --node")
	}
	return flag || !a.hasNode(), nil
}

// nodeFailures returns a line for each reason why nodes have failed, with their names.
func nodeFailures[T any](answers []ops.Answer[T]) (lines []string) {
	nodes := map[string][]string{}
	for _, answer := range answers {
		if answer.Err != nil {
			why := ops.Message(answer.Err)
			nodes[why] = append(nodes[why], answer.Node)
		}
	}
	for _, why := range sortedKeys(nodes) {
		lines = append(lines, fmt.Sprintf("no result from %s: %s", strings.Join(nodes[why], ", "), why))
	}
	return lines
}

// answered returns the successful answers, and warns of the others. It fails if there are only others.
func answered[T any](a *app, answers []ops.Answer[T]) (good []ops.Answer[T], err error) {
	for _, answer := range answers {
		if answer.Err == nil {
			good = append(good, answer)
		}
	}
	switch {
	case len(answers) == 0:
		return nil, errors.New("no node has containerd: see `swarmnet doctor`")
	case len(good) == 0:
		return nil, a.oneOnEachLine(nodeFailures(answers), "all nodes have failed")
	}
	a.warn(nodeFailures(answers))
	return good, nil
}

// someNodes joins the names of nodes. Unless all is set, it shortens a long list.
func someNodes(names []string, all bool) string {
	const most = 4
	if all || len(names) <= most {
		return strings.Join(names, ",")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ","), len(names)-most+1)
}
