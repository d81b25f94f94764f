-- base directory: ..
CREATE VIEW readings AS FROM read_csv('readings', path_keys => '{site}/{day}.csv');
