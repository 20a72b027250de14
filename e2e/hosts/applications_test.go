package hosts

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"
)

// application is an example, and what its users do with it.
type application struct {
	name   string // of its example and its stack
	images []string
	// movable are its services that can run on any host, and stateful those whose volumes it needs in order to answer.
	movable, stateful []string
	// prepare is the first use after the deploy. It may be nil.
	prepare func(*browser) error
	// uses are repeated all the time.
	uses []use
	// lacks returns those of the acknowledged writes that the application does not have. It is nil without writes.
	lacks func(y year, b *browser, writes []string) ([]string, error)
}

// use is one request. If it writes, it returns the name of what the application has acknowledged.
type use struct {
	name  string
	pause time.Duration
	do    func(b *browser, serial string) (written string, err error)
}

// content returns the bytes that a client stores under a name.
func content(name string, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(b) // it cannot fail
	return b
}

// absentFrom returns the names that are no words of a text.
func absentFrom(text string, names []string) (absent []string) {
	has := map[string]bool{}
	for _, word := range regexp.MustCompile(`[\w-]+`).FindAllString(text, -1) {
		has[word] = true
	}
	for _, name := range names {
		if !has[name] {
			absent = append(absent, name)
		}
	}
	return absent
}

var dns = application{name: "dns", images: []string{"dns:1"}, movable: []string{"server"}}

const (
	notesURL = "http://" + floatingIP + ":8082/notes/"
	filmSize = 2 << 20
)

var notes = application{
	name: "notes", images: []string{"nginx:1", "notes:1", "postgres:17"},
	movable: []string{"proxy", "app"}, stateful: []string{"db"},
	prepare: func(b *browser) error {
		_, err := b.send(http.MethodPut, notesURL+"film", content("film", filmSize))
		return err
	},
	uses: []use{
		{"a note", 150 * time.Millisecond, func(b *browser, serial string) (string, error) {
			_, err := b.send(http.MethodPut, notesURL+serial, []byte("remember "+serial))
			return serial, err
		}},
		{"a download", 0, downloadFilm}, {"another download", 300 * time.Millisecond, downloadFilm},
	},
	lacks: func(_ year, b *browser, writes []string) ([]string, error) {
		names, err := b.send(http.MethodGet, notesURL, nil)
		return absentFrom(names, writes), err
	},
}

// downloadFilm reads more slowly than nginx writes. So nginx has finished long before its client.
func downloadFilm(b *browser, _ string) (string, error) {
	const piece, pause = 32 << 10, 80 * time.Millisecond
	resp, err := b.open(http.MethodGet, notesURL+"film", nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", statusError(resp.Status)
	}
	var film bytes.Buffer
	for ; err == nil; time.Sleep(pause) {
		_, err = io.CopyN(&film, resp.Body, piece)
	}
	if !bytes.Equal(film.Bytes(), content("film", filmSize)) {
		return "", fmt.Errorf("%w after %d bytes: %w", errCut, film.Len(), err)
	}
	return "", nil
}

const (
	blogURL    = "http://" + floatingIP + ":8081/"
	uploadSize = 20 << 10
)

var blog = application{
	name: "blog", images: []string{"wordpress:7", "mariadb:11"}, stateful: []string{"wordpress", "db"},
	prepare: func(b *browser) error {
		resp, err := b.PostForm(blogURL+"wp-admin/install.php?step=2", url.Values{
			"weblog_title": {"A year"}, "user_name": {"author"}, "admin_email": {"author@blog.example"},
			"admin_password": {"secret"}, "admin_password2": {"secret"}, "pw_weak": {"on"},
		})
		if err == nil {
			resp.Body.Close()
			_, err = callWordPress(b, "getPosts")
		}
		return err
	},
	uses: []use{
		{"a post", 2 * time.Second, func(b *browser, serial string) (string, error) {
			_, err := callWordPress(b, "newPost", xmlStruct("post_title", serial, "post_status", "publish"))
			return serial, err
		}},
		{"an upload", 4 * time.Second, func(b *browser, serial string) (string, error) {
			name := serial + ".txt"
			bits := "<base64>" + base64.StdEncoding.EncodeToString(content(name, uploadSize)) + "</base64>"
			answer, err := callWordPress(b, "uploadFile", xmlStruct("name", name, "type", "text/plain", "bits", bits))
			return regexp.MustCompile(`http://[^<]*\.txt`).FindString(answer), err
		}},
	},
	lacks: func(_ year, b *browser, writes []string) (absent []string, err error) {
		var posts []string
		for _, w := range writes {
			if !strings.HasPrefix(w, "http:") {
				posts = append(posts, w)
				continue
			}
			upload, _ := b.send(http.MethodGet, w, nil)
			if upload != string(content(w[strings.LastIndexByte(w, '/')+1:], uploadSize)) {
				absent = append(absent, w)
			}
		}
		onlyTitles := "<array><data><value>post_title</value></data></array>"
		titles, err := callWordPress(b, "getPosts", xmlStruct("number", "100000"), onlyTitles)
		return append(absent, absentFrom(titles, posts)...), err
	},
}

// callWordPress calls a method of WordPress's XML-RPC as the author.
func callWordPress(b *browser, method string, values ...string) (string, error) {
	call := "<methodCall><methodName>wp." + method + "</methodName><params>"
	for _, v := range append([]string{"1", "author", "secret"}, values...) {
		call += "<param><value>" + v + "</value></param>"
	}
	answer, err := b.send(http.MethodPost, blogURL+"xmlrpc.php", []byte(call+"</params></methodCall>"))
	if err == nil && (!strings.Contains(answer, "</methodResponse>") || strings.Contains(answer, "<fault>")) {
		err = statusError(strings.Join(strings.Fields(answer), " "))
	}
	return answer, err
}

// xmlStruct takes names and values in turn.
func xmlStruct(members ...string) string {
	var text string
	for i := 0; i < len(members); i += 2 {
		text += "<member><name>" + members[i] + "</name><value>" + members[i+1] + "</value></member>"
	}
	return "<struct>" + text + "</struct>"
}

var queue = application{
	name: "queue", images: []string{"rabbitmq:4", "queue:1"},
	movable: []string{"producer"}, stateful: []string{"broker"},
	uses: []use{{"a message", 500 * time.Millisecond, func(b *browser, serial string) (string, error) {
		_, err := b.send(http.MethodPost, "http://"+floatingIP+":8083", []byte(serial))
		return serial, err
	}}},
	lacks: func(y year, _ *browser, writes []string) ([]string, error) {
		received, err := y.run("n1", "swarmnet exec queue_consumer.1 cat /data/received")
		return absentFrom(received, writes), errorOf(received, err)
	},
}

// https is the application of docs/operate/production.md. Its clients keep their connections.
var https = application{
	name: "https", images: []string{"traefik:v3.7", "whoami:1", "postgres:17"}, movable: []string{"proxy", "web"},
	uses: []use{{"a page", 100 * time.Millisecond, func(b *browser, _ string) (string, error) {
		_, err := b.send(http.MethodGet, "https://"+floatingIP, nil)
		return "", err
	}}},
}

// statusError is an answer with which an application reports a failure.
type statusError string

func (e statusError) Error() string { return string(e[:min(len(e), 300)]) }

var errCut = errors.New("the response is cut off")
