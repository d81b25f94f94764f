// Writes and reads the table `items` through a model, and prints the rows as JSON.
const { DataTypes, Op, Sequelize } = require("sequelize");

async function main() {
  const sequelize = new Sequelize(process.argv[2], { logging: false });
  await sequelize.authenticate();
  const columns = { price: DataTypes.DECIMAL(10, 2), tags: DataTypes.ARRAY(DataTypes.TEXT) };
  const Item = sequelize.define("item", columns, { timestamps: false });
  await Item.create({ id: 2, price: "7.25", tags: ["c"] });
  const rows = await Item.findAll({ where: { price: { [Op.gt]: 5 } }, order: ["id"], limit: 5 });
  console.log(JSON.stringify([await Item.count(), rows]));
  await sequelize.close();
}

main();
