use super::*;

/// A kubeconfig as `kubectl config` writes it, including fields that the CLI ignores.
const KUBECTL: &str = r#"
apiVersion: v1
clusters:
- cluster:
    certificate-authority-data: Y2E=
    extensions:
    - extension: {provider: x}
      name: cluster_info
    server: https://127.0.0.1:7440/
  name: muster
- cluster:
    certificate-authority: ca.crt
    server: https://[::1]:6443
  name: files
contexts:
- context:
    cluster: muster
    namespace: team-a
    user: admin
  name: muster
- context: {cluster: files, user: bearer}
  name: files
- context: {cluster: gone, user: admin}
  name: broken
current-context: muster
kind: Config
preferences: {}
users:
- name: admin
  user:
    client-certificate-data: Y2VydA==
    client-key-data: a2V5
- name: bearer
  user:
    token: secret
"#;

#[test]
fn a_token_file_lies_beside_the_kubeconfig() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    std::fs::write(&path, KUBECTL.replace("token: secret", "tokenFile: token")).unwrap();
    std::fs::write(folder.path().join("ca.crt"), "ca").unwrap();
    let token = || Kubeconfig::read(&path).unwrap().target(Some("files")).map(|target| target.token);
    assert!(token().unwrap_err().to_string().contains("tokenFile"));
    std::fs::write(folder.path().join("token"), "secret\n").unwrap();
    assert_eq!(token().unwrap().as_deref(), Some("secret"));
}

#[test]
fn what_kubectl_writes_is_read() {
    let target = Kubeconfig::parse(KUBECTL).unwrap().target(None).unwrap();
    assert_eq!(target.server, "https://127.0.0.1:7440");
    assert_eq!(target.ca, b"ca");
    assert_eq!(target.identity, Some((b"cert".to_vec(), b"key".to_vec())));
    assert_eq!((target.token, target.namespace.as_str()), (None, "team-a"));
}

#[test]
fn relative_paths_start_at_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    std::fs::write(&path, KUBECTL).unwrap();
    std::fs::write(folder.path().join("ca.crt"), "authority").unwrap();
    let target = Kubeconfig::find(Some(path)).unwrap().target(Some("files")).unwrap();
    assert_eq!(target.ca, b"authority");
    assert_eq!((target.token.as_deref(), target.namespace.as_str()), (Some("secret"), "default"));
}

#[test]
fn errors_name_what_is_missing() {
    let check = |text: &str, context: Option<&str>, want: &str| {
        let error = Kubeconfig::parse(text).unwrap().target(context).unwrap_err();
        assert_eq!(error.to_string(), want);
    };
    check(KUBECTL, Some("x"), "kubeconfig: no context \"x\"; there are: muster, files, broken");
    check(KUBECTL, Some("broken"), "kubeconfig: no cluster \"gone\"; there are: muster, files");
    check(
        "clusters: null\ncontexts: null\nusers: null\n",
        None,
        "kubeconfig: current-context: missing; give --context",
    );
    assert!(Kubeconfig::parse("clusters: 1").is_err());
}

#[test]
fn what_muster_up_writes_is_read() {
    let text = r#"{"apiVersion":"v1","kind":"Config","current-context":"muster",
        "clusters":[{"name":"muster","cluster":{"server":"https://127.0.0.1:7440","certificate-authority-data":"Y2E="}}],
        "contexts":[{"name":"muster","context":{"cluster":"muster","user":"muster-admin","namespace":"default"}}],
        "users":[{"name":"muster-admin","user":{"client-certificate-data":"Y2VydA==","client-key-data":"a2V5","token":"t"}}]}"#;
    let target = Kubeconfig::parse(text).unwrap().target(None).unwrap();
    assert_eq!(target.token.as_deref(), Some("t"));
    assert!(target.identity.is_some());
}

#[test]
fn files_are_read_as_editors_save_them() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("config");
    let windows = format!("\u{feff}{}", KUBECTL.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let block = KUBECTL.replace("client-key-data: a2V5", "client-key-data: |\n      a2V5");
    for bytes in [windows.into_bytes(), utf16, block.into_bytes()] {
        std::fs::write(&path, bytes).unwrap();
        let target = Kubeconfig::find(Some(path.clone())).unwrap().target(None).unwrap();
        assert_eq!(target.identity, Some((b"cert".to_vec(), b"key".to_vec())));
    }
}

#[test]
fn unquoted_numbers_are_names_too() {
    let text = KUBECTL.replace("team-a", "2026").replace("admin", "007");
    assert_eq!(Kubeconfig::parse(&text).unwrap().target(None).unwrap().namespace, "2026");
}

#[test]
fn a_syntax_error_does_not_quote_the_credentials() {
    let error = Kubeconfig::parse(&KUBECTL.replace("token: secret", "token: secret: x")).unwrap_err();
    assert!(error.contains("line") && !error.contains("secret"), "{error}");
}

#[test]
fn the_files_of_a_list_are_merged_and_the_first_wins() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let own = "{current-context: '', users: [{name: admin, user: {exec: {command: bin/login}}}]}";
    std::fs::create_dir(path("own")).unwrap();
    std::fs::write(path("own/config"), own).unwrap();
    std::fs::write(path("broken"), "clusters: 1").unwrap();
    std::fs::write(path("shared"), KUBECTL).unwrap();
    let merge = |names: &[&str]| {
        Kubeconfig::merge(&std::env::join_paths(names.iter().map(|name| path(name))).unwrap())
    };

    let merged = merge(&["missing", "own/config", "broken", "shared"]).unwrap().unwrap();
    let target = merged.target(None).unwrap();
    assert_eq!(target.server, "https://127.0.0.1:7440");
    assert_eq!(target.identity, None);
    assert_eq!(target.plugin.unwrap().command.map(PathBuf::from), Some(path("own/bin/login")));

    let refusal = merge(&["missing", "absent"]).unwrap_err().to_string();
    assert!(refusal.contains("/missing:") && refusal.contains("/absent names no file"), "{refusal}");
    assert!(merge(&[]).unwrap().is_none());
    assert!(merge(&["broken", "shared"]).is_err());
}
