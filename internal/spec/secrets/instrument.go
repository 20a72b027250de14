package secrets

import (
	"slices"
	"strconv"
	"text/template"
	"text/template/parse"
)

const (
	callSteps  = 8 // a call of a function
	labelSteps = 4 // sorting one label for a loop
	// loopDepth is the depth of one loop. An error passes nested loops in quadratic time, because each panics again.
	loopDepth = 25
)

// instrument adds calls of the meter to a parsed template, because package template has no limits of its own. The
// template cannot call these functions itself: the parser did not know them.
func (m *meter) instrument(t *template.Template) error {
	t.Funcs(template.FuncMap{
		"spend": func(steps int) (string, error) { return "", m.spend(steps, 0) },
		"descend": func(levels int) (string, error) {
			m.depth += levels
			return "", m.within(m.depth, maxDepth, errTooDeep)
		},
		"weigh": func(v any) (any, error) {
			text, _ := v.(string)
			return v, m.spend(len(text)/bytesPerStep, 0)
		},
		"weighLoop": func(v any) (any, error) {
			labels, _ := v.(map[string]string)
			steps := 0
			for name := range labels {
				steps += labelSteps + len(name)/bytesPerStep
			}
			return v, m.spend(steps, 0)
		},
	})
	for _, part := range t.Templates() {
		(&rewriter{meter: m}).list(part.Root, 0, 0)
	}
	return m.exceeded
}

// rewriter instruments one tree.
type rewriter struct {
	*meter
	variables int // declared so far
}

// list lets a list spend the steps of its nodes, and some more, whenever it begins.
func (w *rewriter) list(list *parse.ListNode, depth, steps int) {
	if list == nil {
		return
	}
	nodes := []parse.Node{nil}
	for _, n := range list.Nodes {
		steps += w.node(n, depth)
		if n.Type() != parse.NodeTemplate {
			nodes = append(nodes, n)
			continue
		}
		levels := 1 + depth + w.variables/searchesPerStep // each call has its own variables
		nodes = append(nodes, action(n, "descend", levels), n, action(n, "descend", -levels))
	}
	nodes[0] = action(list, "spend", min(callSteps+steps, maxSteps+1))
	list.Nodes = nodes
}

// node instruments a node, and returns its steps without those of its lists.
func (w *rewriter) node(n parse.Node, depth int) int {
	if w.within(depth, maxDepth, errTooDeep) != nil {
		return 0
	}
	switch n := n.(type) {
	case *parse.ActionNode:
		return w.pipe(n.Pipe, depth)
	case *parse.PipeNode:
		return w.pipe(n, depth+1)
	case *parse.IfNode:
		return w.branch(&n.BranchNode, depth+1)
	case *parse.WithNode:
		return w.branch(&n.BranchNode, depth+1)
	case *parse.RangeNode:
		n.Pipe.Cmds = append(n.Pipe.Cmds, command(n, "weighLoop"))
		return w.branch(&n.BranchNode, depth+loopDepth)
	case *parse.TemplateNode:
		return 2*callSteps + nameSteps(n.Name) + w.pipe(n.Pipe, depth)
	case *parse.ChainNode:
		return nameSteps(n.Field...) + w.node(n.Node, depth)
	case *parse.FieldNode:
		return nameSteps(n.Ident...)
	case *parse.VariableNode:
		return nameSteps(n.Ident...) + w.variables/searchesPerStep + w.variables*len(n.Ident[0])/bytesPerStep
	case *parse.StringNode:
		return nameSteps(n.Text)
	case *parse.NumberNode:
		return 1 + len(n.Text)/searchesPerStep
	case *parse.IdentifierNode, *parse.BreakNode, *parse.ContinueNode:
		return callSteps + depth/loopDepth
	}
	return 1
}

func (w *rewriter) branch(b *parse.BranchNode, depth int) int {
	steps, perPass := w.pipe(b.Pipe, depth), 0
	for _, v := range b.Pipe.Decl {
		perPass += w.node(v, depth)
	}
	w.list(b.List, depth, perPass)
	w.list(b.ElseList, depth, 0)
	return steps
}

// pipe also passes the operands of comparisons and of index through weigh, because their time depends on their length.
func (w *rewriter) pipe(p *parse.PipeNode, depth int) (steps int) {
	if p == nil {
		return 0
	}
	var cmds []*parse.CommandNode
	for _, c := range p.Cmds {
		f, ok := c.Args[0].(*parse.IdentifierNode)
		compares := ok && slices.Contains([]string{"eq", "ne", "lt", "le", "gt", "ge", "index"}, f.Ident)
		if compares && len(cmds) > 0 {
			cmds = append(cmds, command(c, "weigh"))
		}
		for i, arg := range c.Args {
			steps += w.node(arg, depth)
			switch arg.Type() {
			case parse.NodeVariable, parse.NodeDot, parse.NodeField, parse.NodeChain, parse.NodePipe:
				if compares && w.spend(0, 256) == nil { // the size of the new nodes
					c.Args[i] = pipeOf(command(arg, "weigh", arg))
					steps += callSteps
				}
			}
		}
		cmds = append(cmds, c)
	}
	p.Cmds = cmds
	for _, v := range p.Decl {
		steps += w.node(v, depth)
		if !p.IsAssign {
			w.variables++
		}
	}
	return steps
}

func nameSteps(names ...string) (steps int) {
	for _, name := range names {
		steps += 1 + len(name)/bytesPerStep
	}
	return steps
}

// command returns a call of a function. It has the position of at, so that errors name the right line.
func command(at parse.Node, name string, args ...parse.Node) *parse.CommandNode {
	args = append([]parse.Node{parse.NewIdentifier(name).SetPos(at.Position())}, args...)
	return &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at.Position(), Args: args}
}

func pipeOf(c *parse.CommandNode) *parse.PipeNode {
	return &parse.PipeNode{NodeType: parse.NodePipe, Pos: c.Pos, Cmds: []*parse.CommandNode{c}}
}

func action(at parse.Node, name string, n int) parse.Node {
	arg := &parse.NumberNode{
		NodeType: parse.NodeNumber, Pos: at.Position(), IsInt: true, Int64: int64(n), Text: strconv.Itoa(n),
	}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: arg.Pos, Pipe: pipeOf(command(at, name, arg))}
}
