package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/docker/stack"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// facts are the observations of one version, by their names. They have no ids, times or allocated addresses.
type facts map[string]string

// fieldMark separates an object from one of its fields in the name of a fact.
const fieldMark = ", field "

// printPlan, with a stack file after it, prints the fields that a deploy would set.
const printPlan = "swarmnet stack deploy plan --dry-run --format json --resolve-image never -c "

// comparedTables are the commands whose columns are compared. `image ls` would need containerd.
var comparedTables = []string{
	"ps", "top box", "stats --no-stream", "node ls", "node ps", "network ls", "service ls", "service ps web",
	"stack ls", "stack services shop", "stack ps shop", "secret ls", "config ls", "address ls", "service policies",
	"volume ls", "volume ls --cluster", "context ls", "cluster admin-cert ls", "cluster join-token ls", "flows",
}

// factsAfter runs command lines, and returns their results and the state that they leave.
func (s *subject) factsAfter(commands []commandLine) facts {
	f := facts{}
	for _, c := range commands {
		r := s.try(c)
		f["status of "+c.text] = fmt.Sprint(r.Code)
		if file, planned := strings.CutPrefix(c.text, printPlan); planned {
			f.addPlan(file, lines[stack.Change](s.t, r.Stdout))
		}
	}
	s.addAnswers(f, s.addSpecs(f))
	s.addColumns(f)
	return f
}

func (f facts) addPlan(file string, changes []stack.Change) {
	for _, c := range changes {
		object := fmt.Sprintf("plan of %s: %s %s", file, c.Kind, c.Name)
		f[object] = string(c.Action)
		for _, field := range c.Fields {
			if strings.HasSuffix(field.Field, ".Version") && field.New != "new" { // of an existing secret
				field.New = "(id)"
			}
			f[object+fieldMark+field.Field] = field.New
		}
	}
}

// addJSON adds the fields of a value. It omits zero values, so a new field only counts once it is set.
func (f facts) addJSON(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for name, field := range v {
			if strings.HasSuffix(path, "Labels") { // an empty label is not a missing one
				field = fmt.Sprint(name, "=", field)
			}
			f.addJSON(path+"."+name, field)
		}
	case []any:
		for i, item := range v {
			index := fmt.Sprint(i)
			if strings.HasSuffix(path, ".Env") {
				index, _, _ = strings.Cut(fmt.Sprint(item), "=")
			}
			if item == "" {
				item = `""`
			}
			f.addJSON(path+"["+index+"]", item)
		}
	default:
		if !slices.Contains([]any{nil, false, 0.0, "", "0s"}, v) {
			f[path] = fmt.Sprint(v)
		}
	}
}

// inspectedObject has the parts of the output of inspect that all kinds of objects are compared by.
type inspectedObject struct {
	ID          string
	Spec        map[string]any
	SpecVersion any
	VIPs        []struct{ Addr string }
}

var objectID = regexp.MustCompile(`\b[0-9a-z]{25}\b`)

// addSpecs adds the specs of all objects, and replaces ids by names. It returns the service of each virtual IP.
func (s *subject) addSpecs(f facts) (services map[string]string) {
	services = map[string]string{}
	names := map[string]string{}
	for _, kind := range []string{"network", "secret", "config", "service", "container"} {
		inspect := fmt.Sprintf("swarmnet %s inspect $(swarmnet %[1]s ls -q)", kind)
		for _, o := range decode[[]inspectedObject](s.t, s.output(inspect)) {
			name, named := o.Spec["Name"].(string)
			if !named {
				s.t.Fatalf("%s %s has no name in its spec: %v", kind, o.ID, o.Spec)
			}
			name = strings.TrimSuffix(name, "."+o.ID) // as in the name of a task
			names[o.ID] = name
			object := kind + " " + name
			f[object] = "present"
			for _, ofDocker := range []string{"TaskTemplate", "UpdateConfig", "RollbackConfig", "EndpointSpec"} {
				delete(o.Spec, ofDocker) // these only repeat the other fields
			}
			f.addJSON(object+fieldMark+"Spec", o.Spec)
			f.addJSON(object+fieldMark+"SpecVersion", o.SpecVersion)
			for _, vip := range o.VIPs {
				services[vip.Addr] = name
			}
		}
	}
	for fact, value := range f {
		f[fact] = objectID.ReplaceAllStringFunc(value, func(id string) string { return cmp.Or(names[id], "(id)") })
	}
	return services
}

// addAnswers adds the DNS answers that a new container on both networks gets, once the running tasks have their names.
// Its node learns of the container after all earlier changes, so the answers are current.
func (s *subject) addAnswers(f facts, services map[string]string) {
	names := slices.Compact(slices.Sorted(slices.Values(s.in.names)))
	ask := fmt.Sprintf("swarmnet run --rm --network shared --network back --dns 127.0.0.1 -- "+
		"bash -c 'head -n %d <(exec swarmnet probe names --every 1h %s); kill $!'",
		len(names), strings.Join(names, " "))
	labtest.Eventually(s.t, "the names of the running tasks", func() error {
		r, err := s.runScript(s.script(ask))
		if err != nil {
			return err
		}
		for _, sight := range lines[probe.Sight](s.t, r.Stdout) {
			if sight.Err != "" {
				return fmt.Errorf("%s: %s", sight.Name, sight.Err)
			}
			var owners []string
			for _, addr := range sight.Answers {
				owners = append(owners, cmp.Or(services[addr], "(container)"))
			}
			slices.Sort(owners)
			f["DNS "+sight.Name] = cmp.Or(strings.Join(owners, " "), sight.Rcode)
		}
		for name, tasks := range map[string]int{"tasks.web": 2, "peers": 1, "box": 1} {
			if answer := f["DNS "+name]; strings.Count(answer, "(container)") != tasks {
				return fmt.Errorf("%s is %q", name, answer)
			}
		}
		return nil
	})
}

var columnGap = regexp.MustCompile(` {2,}`)

func (s *subject) addColumns(f facts) {
	for _, table := range comparedTables {
		header, _, _ := strings.Cut(s.try(commandLine{"swarmnet " + table, mustSucceed}).Stdout, "\n")
		f["columns of "+table] = columnGap.ReplaceAllString(strings.TrimSpace(header), ", ")
	}
}
