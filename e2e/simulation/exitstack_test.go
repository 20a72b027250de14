package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/compose"
	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
)

const (
	stackName  = "s"
	secretName = "key"
)

// These are the restart policies.
const (
	restartAlways    = "condition: any"
	restartSlowly    = "condition: any, delay: 10s"
	restartDaily     = "condition: any, delay: 24h"
	restartOnFailure = "condition: on-failure"
	restartTwice     = "condition: on-failure, max_attempts: 2"
	restartNever     = "condition: none"
)

// role has the settings of a service that are the same in all releases.
type role struct {
	key                          string // in the file
	mode, restart, order, action string
	replicas, parallelism        int
	ends, worksLong              bool
	port                         int  // it is published, unless it is 0
	checked                      bool // it has a health check
	keepsUnhealthy               bool
	needs                        *role // the job that must succeed first, or nil
}

func (r *role) name() string   { return stackName + "_" + r.key }
func (r *role) isJob() bool    { return strings.HasSuffix(r.mode, "-job") }
func (r *role) isGlobal() bool { return strings.HasPrefix(r.mode, "global") }

func (r *role) isServer() bool { return r.checked || r.port != 0 }

// neverFinishes reports whether an exit with 0 is a failure, because the policy starts the program again at once.
func (r *role) neverFinishes() bool { return r.restart == restartAlways || r.restart == restartSlowly }

// endsLikeAServer reports whether a quick exit with 0 is a failure, although the policy does not start the program again.
func (r *role) endsLikeAServer() bool {
	return r.port != 0 && (r.restart == restartOnFailure || r.restart == restartTwice)
}

func (r *role) limitsRestarts() bool {
	return !r.neverFinishes() && r.restart != restartOnFailure
}

// drawRoles returns one to three services.
func drawRoles(rnd *rand.Rand) (roles []*role) {
	var migration *role
	if rnd.IntN(2) == 0 {
		migration = &role{
			key: "migrate", ends: true, replicas: oneOf(rnd, 1, 1, 2),
			mode:    oneOf(rnd, "replicated-job", "replicated-job", "replicated-job", "global-job"),
			restart: oneOf(rnd, restartNever, restartTwice, restartOnFailure),
		}
		roles = append(roles, migration)
	}
	for _, key := range []string{"web", "worker"}[:1+rnd.IntN(2)] {
		r := &role{
			key: key, needs: migration, replicas: oneOf(rnd, 1, 2, 2), parallelism: oneOf(rnd, 1, 1, 0),
			mode:   oneOf(rnd, "replicated", "replicated", "replicated", "global"),
			order:  oneOf(rnd, "stop-first", "start-first"),
			action: oneOf(rnd, "pause", "rollback", "continue"),
			restart: oneOf(rnd, restartAlways, restartAlways, restartAlways, restartDaily, restartOnFailure,
				restartTwice, restartNever),
		}
		r.ends = r.restart != restartAlways && rnd.IntN(2) == 0
		roles = append(roles, r)
	}
	return roles
}

// drawServers gives some services a published port or a health check, and those that serve other restart policies.
func (s *story) drawServers() {
	for i, r := range s.roles {
		if r.isJob() {
			continue
		}
		r.checked = s.oneIn(2)
		r.keepsUnhealthy = r.checked && s.oneIn(2)
		if s.oneIn(3) {
			r.port = 8080 + i
		}
		if r.restart == restartAlways && r.isServer() && s.oneIn(3) {
			r.restart = restartSlowly
		}
		r.worksLong = r.ends && r.endsLikeAServer()
	}
}

// yaml returns the service's entry in a stack file.
func (r *role) yaml(program string) string {
	env := envProgram + program
	if r.ends {
		env += ", " + envEnds
	}
	if r.worksLong {
		env += ", " + envWorksLong
	}
	deploy := fmt.Sprintf("mode: %s, restart_policy: {%s}", r.mode, r.restart)
	if !r.isGlobal() {
		deploy += fmt.Sprintf(", replicas: %d", r.replicas)
	}
	if !r.isJob() {
		deploy += fmt.Sprintf(", update_config: {order: %s, failure_action: %s, parallelism: %d}, "+
			"rollback_config: {order: %[1]s}", r.order, r.action, r.parallelism)
	}
	grace := "40s"
	if r.order == "start-first" { // no update has to wait for it
		grace = "2h"
	}
	entry := fmt.Sprintf("image: app.invalid/app, secrets: [%s], stop_grace_period: %s, "+
		"environment: [%s], deploy: {%s}", secretName, grace, env, deploy)
	if r.checked {
		entry += `, healthcheck: {test: "true"}`
	}
	if r.keepsUnhealthy {
		entry += ", x-swarmnet: {on-unhealthy: report}"
	}
	if r.port != 0 {
		entry += fmt.Sprintf(`, ports: ["%d:80"]`, r.port)
	}
	if r.needs != nil {
		entry += fmt.Sprintf(", depends_on: {%s: {condition: service_completed_successfully}}", r.needs.key)
	}
	return fmt.Sprintf("%s: {%s}", r.key, entry)
}

// stackFile has the program of each service, by its key.
type stackFile map[string]string

func (s *story) drawProgram(r *role) string {
	s.programCount++
	behaviour := oneOf(s.draw, works, works, works, works, works,
		crashes, crashes, failsOnce, startsSlowly, stopsSlowly)
	switch {
	case s.kind == basicStories:
	case (r.neverFinishes() || r.endsLikeAServer()) && s.oneIn(6):
		behaviour = printsUsage
	case r.keepsUnhealthy && !r.ends && s.oneIn(4):
		behaviour = fallsIll
	}
	return fmt.Sprint(behaviour, "-", s.programCount)
}

// drawFile returns the last file again, the one before it, or a new one.
func (s *story) drawFile() stackFile {
	file := stackFile{}
	last := len(s.files) - 1
	if last >= 0 {
		file = maps.Clone(s.files[last])
	}
	switch p := s.draw.IntN(10); {
	case p < 3 && last >= 0:
		return file
	case p < 5 && last >= 1:
		file = s.files[last-1]
	default:
		for _, r := range s.roles {
			if last < 0 || s.draw.IntN(4) > 0 {
				file[r.key] = s.drawProgram(r)
			}
		}
	}
	s.files = append(s.files, file)
	return file
}

func (s *story) parse(file stackFile) compose.Stack {
	text := "secrets: {" + secretName + ": {external: true}}\nservices:\n"
	for _, r := range s.roles {
		text += "  " + r.yaml(file[r.key]) + "\n"
	}
	_, parsed, err := composetest.New(s.dir, text).Read()
	if err != nil {
		panic(err)
	}
	return parsed
}
