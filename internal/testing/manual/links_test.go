package manual

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../.."

var (
	link        = regexp.MustCompile(`(?m)(?:\]\(|<img src="|^\[[^]]+\]: )([^)"\n]+)`)
	mention     = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

func TestLinksOfAllPagesHaveTargets(t *testing.T) {
	known := anchors{}
	for _, page := range files(t, "*.md") {
		for _, target := range links(t, page) {
			if err := known.check(target); err != nil {
				t.Errorf("%s links to %s: %v", page, target, err)
			}
		}
	}
}

// TestMentionedPagesExist covers the pages that help texts, messages, alerts, units and comments name by path or URL.
func TestMentionedPagesExist(t *testing.T) {
	known := anchors{}
	for _, file := range files(t, ".") {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(content), "docs/") {
			continue // much faster than the expression
		}
		for _, target := range mention.FindAllString(string(content), -1) {
			if err := known.check(filepath.Join(root, target)); err != nil {
				t.Errorf("%s names %s: %v", file, target, err)
			}
		}
	}
}

func TestFrontPageLinksToEveryPage(t *testing.T) {
	front := filepath.Join(root, "docs", "README.md")
	linked := links(t, front)
	for _, page := range files(t, "docs/*.md") {
		if page != front && !slices.Contains(linked, page) {
			t.Errorf("%s has no link to %s", front, page)
		}
	}
}

// files returns the regular files of the repository that match a pathspec, including untracked ones.
func files(t *testing.T, pathspec string) (paths []string) {
	list := exec.Command("git", "-C", root, "ls-files", "--cached", "--others", "--exclude-standard", pathspec)
	out, err := list.Output()
	if err != nil {
		t.Skipf("git cannot list the files here: %v", err)
	}
	for name := range strings.Lines(string(out)) {
		path := filepath.Join(root, strings.TrimSpace(name))
		info, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // deleted, but not yet committed
		}
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().IsRegular() {
			paths = append(paths, path)
		}
	}
	return paths
}

// links returns the targets of a page's links and pictures, as PATH or PATH#ANCHOR. It leaves out other sites.
func links(t *testing.T, page string) (targets []string) {
	_, text, err := Read(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range link.FindAllStringSubmatch(text, -1) {
		switch target := m[1]; {
		case strings.HasPrefix(target, "#"):
			targets = append(targets, page+target)
		case !strings.Contains(target, "://"):
			targets = append(targets, filepath.Join(filepath.Dir(page), target))
		}
	}
	return targets
}

// anchors caches the names by which links refer to the headings of each page.
type anchors map[string][]string

// check returns an error unless the file of a target exists, and has its heading.
func (a anchors) check(target string) error {
	path, anchor, _ := strings.Cut(target, "#")
	if anchor == "" {
		_, err := os.Stat(path)
		return err
	}
	if a[path] == nil {
		_, text, err := Read(path)
		if err != nil {
			return err
		}
		for _, m := range heading.FindAllStringSubmatch(text, -1) {
			words := strings.ToLower(punctuation.ReplaceAllString(m[1], ""))
			a[path] = append(a[path], strings.ReplaceAll(words, " ", "-"))
		}
	}
	if !slices.Contains(a[path], anchor) {
		return errors.New("there is no such heading")
	}
	return nil
}
