package compose

// inherit fills in an entry of a service's environment that has no value, or an empty one.
func (r *reader) inherit(name string, v *node) {
	if v.replaces || v.text != "" {
		return
	}
	var outer string
	var set bool
	if v.kind == null {
		outer, set = r.lookup(name)
	} else {
		outer, set = r.valueForEmpty(name, v.Place)
	}
	if set && r.spend(v.Place, 0, len(outer)) {
		v.kind = scalar
		v.text = outer
	}
}

// valueForEmpty returns the value that replaces an empty one, if there is any. Compose replaces none, Docker's stacks
// take the shell's, and feature level 4 also took that of .env. So it warns whenever there is a value to take.
func (r *reader) valueForEmpty(name string, at Place) (string, bool) {
	const staysEmpty = "%s stays empty, as in Compose, although %s sets it: write the name alone to use that value"
	inShell, exported := r.Env(name)
	switch inFile := r.vars[name]; {
	case inShell != "" && r.Compose:
		r.warn(at, staysEmpty, name, "your shell")
	case inShell != "":
		r.warn(at, "the empty %s gets your shell's value, as in Docker's stacks: --compose keeps it empty", name)
		return inShell, true
	case !exported && inFile.value != "":
		r.warn(at, staysEmpty, name, inFile.file)
	}
	return "", false
}

// warnOfUnset names the variables of a service that are left without a value. Feature level 4 kept the image's.
func (r *reader) warnOfUnset(service *node) {
	for _, name := range service.get("environment").names() {
		if v := service.get("environment", name); v.kind == null && !v.replaces {
			r.warn(v.Place, "%s has no value, so it is unset even if the image sets it: "+
				"remove the entry to keep the image's value", name)
		}
	}
}

// warnOfOverrides names the variables for which an env_file of the next stack file overrides the environment of the
// earlier ones. In Compose, environment always wins.
func (r *reader) warnOfOverrides(earlier, next *node) {
	for _, key := range next.get("services").names() {
		env := next.get("services", key, "environment")
		for _, name := range env.names() {
			was := earlier.get("services", key, "environment", name)
			is := env.get(name)
			changes := was != nil && was.text != is.text && !env.replaces
			if changes && fromEnvFile(is) && !fromEnvFile(was) {
				r.warn(is.Place, "%s overrides the environment in %s, as in Docker's stacks: see --compose",
					name, was.File)
			}
		}
	}
}

// fromEnvFile reports whether a value is a line of an env_file. Only the values of stack files have keys.
func fromEnvFile(v *node) bool { return v.Key == "" }
