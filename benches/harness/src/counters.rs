//! Reads counters from the nodes' `/metrics` endpoints.

use super::server::Server;

/// Returns the value of each named metric, summed over all labels and nodes.
pub fn read_counters<const COUNT: usize>(server: &Server, names: [&str; COUNT]) -> [f64; COUNT] {
    let client = reqwest::blocking::Client::builder().no_proxy().build().unwrap();
    let mut sums = [0.0; COUNT];
    for address in &server.addresses {
        let response =
            client.get(format!("http://{address}/metrics")).bearer_auth(server.admin_token()).send();
        let text = response.unwrap().error_for_status().unwrap().text().unwrap();
        for (sum, name) in sums.iter_mut().zip(names) {
            let values = text.lines().filter_map(|line| {
                let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
                (labels.is_empty() || labels.starts_with('{')).then(|| value.parse::<f64>().unwrap())
            });
            *sum += values.sum::<f64>();
        }
    }
    sums
}
