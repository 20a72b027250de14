package process

import "testing"

func FuzzNsswitch(f *testing.F) {
	for host, want := range map[string]string{
		"passwd: files sss": "passwd: files sss\nhosts: files dns\n",
		"hosts: mymachines resolve [!UNAVAIL=return] files ldap dns\n": "hosts: files dns mymachines ldap\n",
		"#hosts: a\n hosts :mdns4[ NOTFOUND=return ]dns # wins\r\n":    "#hosts: a\nhosts: files dns mdns4\n",
	} {
		if got := nsswitch(host); got != want {
			f.Errorf("%q became %q, want %q", host, got, want)
		}
		f.Add(host)
	}
	f.Fuzz(func(t *testing.T, host string) {
		if once := nsswitch(host); nsswitch(once) != once {
			t.Fatalf("%q became %q, and then %q", host, once, nsswitch(once))
		}
	})
}
