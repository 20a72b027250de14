package compose

// inherit fills in an entry of a service's environment that has no value.
func (r *reader) inherit(name string, v *node) {
	if v.replaces || v.text != "" {
		return
	}
	if v.kind != null {
		if inShell, _ := r.Env(name); inShell != "" { // Docker's stacks take that value
			r.refuseAmbiguous(v.Place, "the empty "+name+", which your shell sets,",
				"write the name alone to use that value, or unset it")
		}
		return
	}
	if outer, set := r.lookup(name); set && r.spend(v.Place, 0, len(outer)) {
		v.kind = scalar
		v.text = outer
		v.markIfEmpty(name)
	}
}

// refuseOverrides refuses the variables for which an env_file of the next stack file overrides the environment of the
// earlier ones. In Compose, environment always wins.
func (r *reader) refuseOverrides(earlier, next *node) {
	defer func() { r.reading = "" }()
	for _, key := range next.get("services").names() {
		r.reading = key
		env := next.get("services", key, "environment")
		for _, name := range env.names() {
			was := earlier.get("services", key, "environment", name)
			is := env.get(name)
			changes := was != nil && was.text != is.text && !env.replaces
			if changes && fromEnvFile(is) && !fromEnvFile(was) {
				r.refuseAmbiguous(is.Place, name+", which is also under environment in "+was.File+",", "keep one of them")
			}
		}
	}
}

// fromEnvFile reports whether a value is a line of an env_file. Only the values of stack files have keys.
func fromEnvFile(v *node) bool { return v.Key == "" }
