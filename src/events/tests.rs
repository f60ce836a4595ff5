//! The JSON of events, letter for letter.

use super::*;

#[test]
fn the_json_that_scripts_rely_on() {
    let owner =
        Event::Owner { shard: 1, peer: "ab".into(), name: "attic".into(), own: true, term: 2 };
    let text = r#"{"event":"owner","shard":1,"peer":"ab","name":"attic","own":true,"term":2}"#;
    assert_eq!(owner.to_json(), text);
    let from = Former {
        peer: "cd".into(),
        name: "kitchen".into(),
        own: true,
        reason: Some("silent".into()),
    };
    let takeover = Event::Takeover {
        shards: vec![1],
        places: vec!["1".into()],
        terms: vec![2],
        peer: "ab".into(),
        name: "attic".into(),
        own: false,
        from: Some(from),
    };
    let text = r#"{"event":"takeover","shards":[1],"places":["1"],"terms":[2],"peer":"ab","name":"attic","from":{"peer":"cd","name":"kitchen","own":true,"reason":"silent"}}"#;
    assert_eq!(takeover.to_json(), text);
    let eval = Event::Eval {
        epoch: 1,
        samples: 10,
        softmax_accuracy: 0.98,
        goodness_accuracy: Some(0.97),
        last_layer_accuracy: None,
    };
    let text = r#"{"event":"eval","epoch":1,"samples":10,"softmax_accuracy":0.98,"goodness_accuracy":0.97}"#;
    assert_eq!(eval.to_json(), text);
    let done = Event::Done {
        model: "00".into(),
        seconds: 1.5,
        bytes_in: 3,
        bytes_out: 4,
        gossip_in: 2,
        trained: vec![5],
        store: None,
    };
    let text = r#"{"event":"done","model":"00","seconds":1.5,"bytes_in":3,"bytes_out":4,"gossip_in":2,"trained":[5]}"#;
    assert_eq!(done.to_json(), text);
    assert_eq!(serde_json::from_str::<Event>(text).unwrap(), done);
}
