package model

import "errors"

// RunOf ties a run to the service whose settings it has. A run is a job with one task, which starts at most once.
type RunOf struct {
	Service ServiceID
	// Name, Labels and Global describe the service at the run's creation, for policies and placeholders.
	Name   string
	Labels map[string]string `json:",omitempty"`
	Global bool              `json:",omitzero"`
	// Attached holds the start back until a client is attached.
	Attached bool `json:",omitzero"`
}

// IsRun reports whether the service is a run of another service.
func (s ServiceSpec) IsRun() bool { return s.Task.RunOf != nil }

// IsConsole reports whether the task is that of a run whose client types into its terminal. It ends with that client.
func (s TaskSpec) IsConsole() bool { return s.RunOf != nil && s.RunOf.Attached && s.Stdin && s.TTY }

// PolicyName returns the name by which policies know the service's tasks.
func (s ServiceSpec) PolicyName() string {
	if s.IsRun() {
		return s.Task.RunOf.Name
	}
	return s.Name
}

// Origin returns the service whose settings and login the task has.
func (t Task) Origin() ServiceID { return t.asOfOrigin().Service }

// asOfOrigin returns the task of a run as if it belonged to the run's service, and any other task as it is.
func (t Task) asOfOrigin() Task {
	of := t.Spec.RunOf
	if of == nil {
		return t
	}
	t.Service, t.ServiceName, t.ServiceLabels = of.Service, of.Name, of.Labels
	if of.Global {
		t.Slot = 0
	}
	return t
}

func (s ServiceSpec) validateRun() error {
	isOneTask := s.Mode == ReplicatedJob && s.Replicas == 1 && s.Task.Restart.Condition == RestartNone
	if s.IsRun() && (!isOneTask || len(s.Ports) > 0) {
		return errors.New("a run must be a replicated job with one replica, no restarts and no published ports")
	}
	return nil
}
