package main

import (
	"regexp"
	"slices"
	"strings"
)

// usualPaging matches the fields that the section "Paging" of api.md describes. One with another comment keeps its row.
var usualPaging = anyOf(
	`page_size uint32 Maximum number of \w+ in the answer\. 0: all( \w+)?`,
	`page_token string Token from the previous page\. Empty: the first page`,
	`next_page_token string Token for the next page\. Empty: this is the last page`,
	`revision uint64 Revision of the list`,
)

// commonField matches the fields that the section "Common fields" of api.md describes, in the same way.
var commonField = anyOf(
	`meta \S+ Revisions and times( of its changes)?`,
	`(node|network|service) string (\w+ id|Id of the (node|network|service))`,
	`spec \S+ (User's settings|The new spec)`,
	`availability \S+ Whether the node gets tasks`,
	`digest string Digest of its index or manifest`,
	`kind \S+ Secret or config`,
	`spec_updated uint64 Revision in which spec was last changed\. 0: it is not known`,
	`labels map of string to string Labels for filters`,
	`labels list of string Filter: labels in the form KEY or KEY=VALUE`,
	`(id|name)_prefixes list of string Filter: beginnings of (ids|names)`,
	`any_of \S+ Filter: a choice among several kinds of values`,
)

// asControl matches what a service has in common with Control, according to the opening of api-other.md.
var asControl = regexp.MustCompile(` Every manager serves it, on its TLS port and on its local socket\.|` +
	`A reference to an object is its full id, its exact name, or a unique prefix of its id\. ` +
	`They are tried in this order\. A prefix has at least four characters, or begins with a digit\.`)

// anyOf returns an expression for a field's name, type and comment.
func anyOf(fields ...string) *regexp.Regexp {
	return regexp.MustCompile(`^(` + strings.Join(fields, "|") + `)\.$`)
}

var (
	// wordOfName matches the words of a text, and those within a name in snake case or camel case.
	wordOfName = regexp.MustCompile(`[A-Z]?[a-z0-9]+|[A-Z]+`)

	fillers  = strings.Fields("a an the its this of to call has describes names selects chooses")
	synonyms = map[string]string{
		"spec": "settings", "options": "settings", "ref": "reference", "why": "reason", "type": "kind", "at": "time",
		"created": "creation", "dir": "directory",
	}
)

// restates reports whether a comment only repeats words of some names, as "Name of the node." does for node_name.
func restates(comment string, names ...string) bool {
	known := slices.Clone(fillers)
	for _, word := range wordOfName.FindAllString(strings.Join(names, " "), -1) {
		word = strings.ToLower(word)
		known = append(known, word, word+"s", synonyms[word])
	}
	for _, word := range wordOfName.FindAllString(comment, -1) {
		if !slices.Contains(known, strings.ToLower(word)) {
			return false
		}
	}
	return true
}
